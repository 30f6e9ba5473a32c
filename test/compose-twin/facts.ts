// What the twin sees of a project after a command, and in which of that the two sides differ.

export interface ServiceFacts {
  /** It has a container under Compose, and is a service here. */
  readonly exists: boolean
  /** the number of its containers that run */
  readonly running: number
  /** the `VALUE` of each start during the command */
  readonly starts: readonly string[]
  /** not compared: its newest container */
  readonly container: string | undefined
  /** not compared: `stop` or `kill` has stopped it. Only swarmctl records that. */
  readonly isStopped?: boolean
}

export interface Facts {
  readonly services: Readonly<Record<string, ServiceFacts>>
  /** the programs of `run` that have run during the command */
  readonly runs: readonly string[]
  /** The names of the files in each. An anonymous volume has the name of its service, and one that is missing is empty. */
  readonly volumes: Readonly<Record<string, readonly string[]>>
}

export interface Outcome extends Facts {
  readonly code: number
}

export interface Both<T> {
  readonly compose: T
  readonly swarmctl: T
}

export interface Mismatch extends Both<string> {
  readonly fact: 'exit code' | 'runs' | 'state' | 'starts' | 'volume'
  /** the service or volume; empty for a fact of the command */
  readonly of: string
}

export function mismatches({ compose, swarmctl }: Both<Outcome>): readonly Mismatch[] {
  const ours = listed(swarmctl)
  return listed(compose)
    .map(([fact, of, value], at) => ({ fact, of, compose: value, swarmctl: ours[at]![2] }))
    .filter((one) => one.compose !== one.swarmctl)
}

/** One line, without what is absent or empty. */
export function summaryOf({ code, services, runs, volumes }: Outcome): string {
  const states = Object.entries(services)
    .filter(([, one]) => one.exists || one.running + one.starts.length > 0)
    .map(([name, one]) => `${name} ${stateOf(one)}${one.starts.map((value) => ` +${value}`).join('')}`)
  const contents = Object.entries(volumes).flatMap(([name, files]) =>
    files.length > 0 ? `${name}[${files.join(' ')}]` : [],
  )
  return [`exit ${code}`, ...runs, ...states, ...contents].join(', ')
}

function listed({ code, services, runs, volumes }: Outcome): readonly (readonly [Mismatch['fact'], string, string])[] {
  return [
    ['exit code', '', `${code}`],
    ['runs', '', runs.join(' ')],
    ...Object.entries(services).flatMap(
      ([name, one]) =>
        [
          ['state', name, stateOf(one)],
          ['starts', name, one.starts.join(' ')],
        ] as const,
    ),
    ...Object.entries(volumes).map(([name, files]) => ['volume', name, files.join(' ')] as const),
  ]
}

function stateOf({ exists, running }: ServiceFacts): string {
  if (running > 0) return running === 1 ? 'runs' : `runs ${running} times`
  return exists ? 'ended' : 'absent'
}
