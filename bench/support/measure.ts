/** The types of a measure and its results: figures of our cluster, each with a reference value from the same run. */
import type { SwarmdOptions } from '../../lab/state.ts'
import type { BenchCluster } from './bench-cluster.ts'
import type { Profiler } from './profiler.ts'

export interface Sample {
  readonly median: number
  readonly min: number
  readonly max: number
  readonly n: number
  /** the value of all rounds together; it replaces the median where rare, slow rounds belong to the result */
  readonly overall?: number
  /** for a count of some things: the number of all */
  readonly outOf?: number
}

export interface Figure {
  /** Stable, because results of different days are compared by name. */
  readonly name: string
  readonly unit: string
  readonly better: 'higher' | 'lower'
  readonly ours: Sample
  readonly reference?: {
    readonly what: string
    readonly sample: Sample
    /** see `ratioError` */
    readonly ratioError?: number
  }
  /** the wanted ratio of our value to the reference; without a reference, the wanted value itself */
  readonly target?: number
  /** the limit for our value, independent of the reference: `median` for the median, `worst` for each single value */
  readonly limit?: { readonly median?: number; readonly worst?: number }
}

/** What runs a cluster. */
export interface Product {
  readonly title: string
  /** false: the engines' own Swarm mode */
  readonly swarmd: SwarmdOptions | false
  /** its own crowd-program.js; default: that of this build */
  readonly crowdProgram?: string
}

export interface Bench {
  readonly ours: BenchCluster
  /** Docker's own Swarm mode, or the build of --against; undefined with --no-docker */
  readonly theirs: BenchCluster | undefined
  /** what runs `theirs`, for measures with a lab of their own */
  readonly peer: Product | undefined
  /** how to start swarmd, for measures with a lab of their own */
  readonly swarmd: SwarmdOptions
  /** the beginning of the name of each lab */
  readonly labName: string
  /** the sizes of --workers */
  readonly workers: readonly number[] | undefined
  /** set by --profile */
  readonly profiler: Profiler | undefined
  readonly runs: number
  readonly quick: boolean
  readonly say: (line: string) => void
  /** @returns whether at least `forMs` remain for the measurement */
  readonly hasTime: (forMs?: number) => boolean
}

export interface Measure {
  readonly name: string
  /** another name by which the option `--only` chooses it */
  readonly partOf?: string
  /** how long the measure may take in a full run; no new round begins after this time */
  readonly minutes: number
  /** true: the measure runs only if the option `--only` names it */
  readonly onlyIfNamed?: boolean
  /** true: the measure uses neither `ours` nor `theirs` */
  readonly hasOwnLab?: boolean
  readonly run: (bench: Bench) => Promise<readonly Figure[]>
}

export function sampleOf(values: readonly number[]): Sample {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  const median = ((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2
  return { median, min: sorted[0] ?? 0, max: sorted.at(-1) ?? 0, n: sorted.length }
}

/** Yields the number of each round to run: `count` rounds, or as many as there is time for, but at least one. */
export function* rounds(bench: Bench, count = bench.runs): Iterable<number> {
  const startedMs = performance.now()
  for (let round = 0; round < count; round++) {
    const usualMs = round > 0 ? (performance.now() - startedMs) / round : 0
    // a round may begin if there is time for at least half of it
    if (round > 0 && !bench.hasTime(usualMs / 2)) {
      bench.say(`no time for more than ${round} of ${count} rounds`)
      return
    }
    yield round
  }
}

/**
 * Our cluster and Docker's, in an order that alternates from run to run, so that slow changes of the machine affect
 * both equally.
 */
export function sides(bench: Bench, run: number): readonly BenchCluster[] {
  const both = bench.theirs ? [bench.ours, bench.theirs] : [bench.ours]
  return run % 2 === 0 ? both : both.toReversed()
}

/** Collects measured values, by the title of the cluster or path that they belong to. */
export class Values {
  readonly #values = new Map<string, number[]>()

  add(title: string, value: number): void {
    this.#values.set(title, [...(this.#values.get(title) ?? []), value])
  }

  sample(title: string): Sample | undefined {
    const values = this.#values.get(title)
    return values && sampleOf(values)
  }

  /**
   * Makes a figure from the values of `subject` and those of `reference`.
   * @param about its `target` is a ratio, and is omitted if there are no values of `reference`
   * @throws if there are no values of `subject`
   */
  figure(
    bench: Bench,
    about: Omit<Figure, 'ours' | 'reference'>,
    reference: string | undefined = bench.theirs?.title,
    subject: string = bench.ours.title,
  ): Figure {
    const ours = this.sample(subject)
    if (!ours) throw new Error(`there are no measured values for ${about.name}`)
    const sample = reference === undefined ? undefined : this.sample(reference)
    if (reference !== undefined && sample) return { ...about, ours, reference: { what: reference, sample } }
    const { target: _ratio, ...rest } = about
    return { ...rest, ours }
  }
}
