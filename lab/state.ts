/**
 * The stored state of a lab: `hosts.json` in its folder, for people and programs, and a registration below /run, which
 * prevents two labs with the same name. Everything is recorded before it is created, so that `down` finds the remains
 * of an interrupted `up`.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HostRole } from './layout.ts'
import type { ProcessId } from './processes.ts'

export interface SwarmdOptions {
  /** the program to run, for tests of other builds; default `dist/swarmd.mjs` */
  readonly program?: string
  /** the `swarmctl` that `LabHost.swarmctl` runs meanwhile; default: this build's */
  readonly client?: string
  /** additional flags, after the lab's own */
  readonly args?: readonly string[]
  /** additional environment variables */
  readonly env?: Readonly<Record<string, string>>
}

export interface HostRecord {
  readonly name: string
  readonly role: HostRole
  readonly address: string
  /** name for `ip netns exec` */
  readonly netns: string
  readonly engineSocket: string
  /** folder of another engine; undefined: the machine's own engine */
  readonly engineRoot?: string
  /** the engine's daemon.json, in addition to the lab's flags */
  readonly engineConfig?: Readonly<Record<string, unknown>>
  readonly swarmdSocket: string
  readonly pids: {
    /** the first process of the host; null while the host has no power */
    readonly init: number | null
    readonly engine: number | null
    readonly swarmd: number | null
  }
  /** start times of `pids`, in clock ticks since the machine's boot, because pids are reused */
  readonly startTicks: { readonly init: number | null; readonly engine: number | null; readonly swarmd: number | null }
  /** options of the last start of `swarmd`; null if it has never run */
  readonly swarmd: SwarmdOptions | null
}

export interface LabRecord {
  readonly format: 1
  readonly name: string
  readonly subnet: string
  readonly managers: number
  readonly workers: number
  readonly liveRestore: boolean
  readonly engineArgs: readonly string[]
  readonly client: { readonly netns: string; readonly address: string }
  readonly hosts: readonly HostRecord[]
}

export type ProcessName = 'init' | 'engine' | 'swarmd'

const FILE = 'hosts.json'
const REGISTRY = '/run/swarmctl-labs'

export const stateFile = (labDir: string): string => join(labDir, FILE)

export function readState(labDir: string): LabRecord | undefined {
  if (!existsSync(stateFile(labDir))) return undefined
  try {
    const record = JSON.parse(readFileSync(stateFile(labDir), 'utf8')) as LabRecord
    return record.format === 1 ? record : undefined
  } catch {
    return undefined
  }
}

export function writeState(labDir: string, record: LabRecord): void {
  const fresh = `${stateFile(labDir)}.${process.pid}`
  writeFileSync(fresh, `${JSON.stringify(record, null, 2)}\n`)
  renameSync(fresh, stateFile(labDir))
}

/** Stores the pid of a process of `host`. @param id undefined if the process does not run */
export function recordProcess(labDir: string, host: string, name: ProcessName, id: ProcessId | undefined): void {
  amendHost(labDir, host, (entry) => ({
    ...entry,
    pids: { ...entry.pids, [name]: id?.pid ?? null },
    startTicks: { ...entry.startTicks, [name]: id?.startTicks ?? null },
  }))
}

export function recordSwarmdOptions(labDir: string, host: string, swarmd: SwarmdOptions): void {
  amendHost(labDir, host, (entry) => ({ ...entry, swarmd }))
}

function amendHost(labDir: string, host: string, amend: (entry: HostRecord) => HostRecord): void {
  const record = readState(labDir)
  if (!record) return // the lab is being removed
  writeState(labDir, { ...record, hosts: record.hosts.map((entry) => (entry.name === host ? amend(entry) : entry)) })
}

export function recordedProcess(labDir: string, host: string, name: ProcessName): ProcessId | undefined {
  const entry = readState(labDir)?.hosts.find((candidate) => candidate.name === host)
  const pid = entry?.pids[name]
  const startTicks = entry?.startTicks[name]
  return pid && startTicks ? { pid, startTicks } : undefined
}

/** The folder of the last lab with this name. */
export function registeredDir(labName: string): string | undefined {
  const file = join(REGISTRY, labName)
  return existsSync(file) ? readFileSync(file, 'utf8').trim() : undefined
}

export function registerDir(labName: string, labDir: string): void {
  mkdirSync(REGISTRY, { recursive: true })
  writeFileSync(join(REGISTRY, labName), `${labDir}\n`)
}

export function unregister(labName: string): void {
  rmSync(join(REGISTRY, labName), { force: true })
  if (existsSync(REGISTRY) && readdirSync(REGISTRY).length === 0) rmdirSync(REGISTRY)
}
