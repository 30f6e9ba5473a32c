/** Samples the machine's load during a run, so that a reader of a failure can tell a fault from a starved machine. */
import { readFileSync } from 'node:fs'
import { availableParallelism, freemem, loadavg } from 'node:os'

export const SAMPLE_MS = 2_000

export interface Sample {
  readonly atMs: number
  readonly loadAverage: number
  /** the percentage of the last ten seconds in which a process waited for it; undefined if the kernel does not count that */
  readonly waitsForCpu: number | undefined
  readonly waitsForDisk: number | undefined
  readonly freeBytes: number
  /** the test files that run */
  readonly files: readonly string[]
}

export function sampleLoad(files: readonly string[]): Sample {
  const [loadAverage = 0] = loadavg()
  const waits = { waitsForCpu: pressure('cpu'), waitsForDisk: pressure('io') }
  return { atMs: Date.now(), loadAverage, ...waits, freeBytes: freemem(), files }
}

export function loadTable(samples: readonly Sample[]): string {
  const percent = (value: number | undefined): string => (value === undefined ? '?' : `${Math.round(value)}%`)
  const rows = samples.map((sample) => [
    new Date(sample.atMs).toISOString(),
    sample.loadAverage.toFixed(1),
    percent(sample.waitsForCpu),
    percent(sample.waitsForDisk),
    Math.round(sample.freeBytes / 1024 ** 2),
    sample.files.join(' '),
  ])
  const head = ['time', `load on ${availableParallelism()} cores`, 'waits for cpu', 'for disk', 'free MiB', 'files']
  return [head, ...rows].map((row) => `${row.join('\t')}\n`).join('')
}

function pressure(resource: 'cpu' | 'io'): number | undefined {
  try {
    return Number(/^some avg10=([\d.]+)/.exec(readFileSync(`/proc/pressure/${resource}`, 'utf8'))?.[1])
  } catch {
    return undefined
  }
}
