// Reads the command line of main.ts.

import { randomInt } from 'node:crypto'
import { statSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'

export const USAGE = `usage: main.js [--folder PATH]... [--seed N] [--count N] [--cases N] [--skip ID]... [--only ID]... [--test NAME]... [--no-unit]
  --folder PATH  a folder of src/, with its subfolders; src/manager/orchestrator and src/manager/tasks by default
  --seed N       draws the mutations and the cases; random by default
  --count N      how many mutations, at most 999; 30 by default
  --cases N      how many generated cases, at most 9999; 1000 by default, and none with --folder
  --skip ID      draw another one in place of this mutation, which changes no behaviour
  --only ID      try only this one of the drawn mutations
  --test NAME    run only the test files whose path contains NAME
  --no-unit      run only the cases`

export interface Request {
  /** from the project's folder: `src/worker/tasks` */
  readonly folders: readonly string[]
  readonly seed: number
  readonly count: number
  readonly cases: number
  readonly skipped: readonly number[]
  /** empty for all */
  readonly only: readonly number[]
  /** empty for all */
  readonly testNames: readonly string[]
  readonly runsUnit: boolean
}

/** The generated cases are made for these. */
const DEFAULT_FOLDERS = ['src/manager/orchestrator', 'src/manager/tasks']

/** @throws with a message for the user */
export function readRequest(root: string, args: readonly string[]): Request {
  const { values } = parseArgs({
    args: [...args],
    options: {
      folder: { type: 'string', multiple: true },
      seed: { type: 'string', default: `${randomInt(2 ** 31)}` },
      count: { type: 'string', default: '30' },
      cases: { type: 'string' },
      skip: { type: 'string', multiple: true, default: [] },
      only: { type: 'string', multiple: true, default: [] },
      test: { type: 'string', multiple: true, default: [] },
      'no-unit': { type: 'boolean', default: false },
    },
  })
  const cases = number('cases', values.cases ?? (values.folder ? '0' : '1000'), 4)
  if (cases === 0 && values['no-unit']) throw new Error('--no-unit leaves nothing to run: give --cases too')
  return {
    folders: values.folder?.map((path) => folderOf(root, path)) ?? DEFAULT_FOLDERS,
    seed: number('seed', values.seed, 10),
    count: number('count', values.count, 3),
    cases,
    skipped: values.skip.map((id) => number('skip', id, 4)),
    only: values.only.map((id) => number('only', id, 4)),
    testNames: values.test,
    runsUnit: !values['no-unit'],
  }
}

function number(name: string, text: string, digits: number): number {
  if (!/^\d+$/.test(text) || text.length > digits)
    throw new Error(`--${name} takes a number of at most ${digits} digits`)
  return Number(text)
}

function folderOf(root: string, path: string): string {
  const folder = relative(root, resolve(root, path))
  const isFolder = (): boolean => statSync(join(root, folder), { throwIfNoEntry: false })?.isDirectory() === true
  if (`${folder}/`.startsWith('src/') && isFolder()) return folder
  throw new Error(`--folder takes a folder of src/, such as src/worker/tasks; "${path}" is none`)
}
