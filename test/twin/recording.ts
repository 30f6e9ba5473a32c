// What some of the twin's containers have seen on Docker's Swarm. `RECORD=1 node build/test/soak/compatibility/twin.test.js` writes it anew.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import type { Facts, SubjectName } from './observe.ts'

export const RECORDED_SUBJECTS: readonly SubjectName[] = ['task', 'plain-port', 'plain-bridge-first']

export interface Recording {
  /** of the engine that ran the containers */
  readonly apiVersion: string
  readonly facts: Facts
}

const PATH = join(projectRoot, 'test/twin/recorded.json')

export function readRecording(): Recording {
  return JSON.parse(readFileSync(PATH, 'utf8')) as Recording
}

export function writeRecording({ apiVersion, facts }: Recording): void {
  const kept = Object.entries(facts).filter(([fact]) => RECORDED_SUBJECTS.some((name) => fact.startsWith(`${name}: `)))
  writeFileSync(PATH, `${JSON.stringify({ apiVersion, facts: Object.fromEntries(kept) }, undefined, 2)}\n`)
}

/** Leaves out what differs between versions of the engine. */
export function withoutInspection(facts: Facts): Facts {
  return Object.fromEntries(Object.entries(facts).filter(([fact]) => !fact.includes(': inspect ')))
}
