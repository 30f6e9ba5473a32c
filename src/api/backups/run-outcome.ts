// What a state's snapshot says about its run. It stands in tags, because a restore of volumes has no key for the state itself.

/** As far as the run had come when it stored the state, which follows its volumes and images. */
export interface RunOutcome {
  readonly hasFailed: boolean
  /** at most MAX_FAILED_VOLUMES */
  readonly failed: readonly FailedInRun[]
}

/** A volume for which the run has no good snapshot. A text is empty if it does not apply. */
export interface FailedInRun {
  readonly stack: string
  /** the host name of its node */
  readonly node: string
  readonly name: string
  /** the service whose migration was running, or has run since the snapshot */
  readonly migration: string
}

/** The number of this form. A state has no such tag before 0.10.0. */
const FORMAT = '1'
/** Together with a state's other tags, these stay within the limits of a snapshot. */
export const MAX_FAILED_VOLUMES = 50
const MAX_TEXT_LENGTH = 255

export function outcomeFields({ hasFailed, failed }: RunOutcome): readonly (readonly [string, string])[] {
  const entries = failed
    .slice(0, MAX_FAILED_VOLUMES)
    .map(({ stack, node, name, migration }) => [stack, node, name, migration].map(shortened).join('\n'))
  return [
    ['outcome', FORMAT],
    ['run-failed', hasFailed ? 'true' : ''],
    ...entries.map((entry) => ['failed-volume', entry] as const),
  ]
}

/**
 * Returns undefined if the tags have no outcome, or one of another form. That must not make the state unusable.
 * @param valuesOf the values of the tags with a name
 */
export function parseOutcome(valuesOf: (name: string) => readonly string[]): RunOutcome | undefined {
  if (valuesOf('outcome').join() !== FORMAT) return undefined
  const failed = valuesOf('failed-volume')
    .slice(0, MAX_FAILED_VOLUMES)
    .map((entry) => {
      const [stack = '', node = '', name = '', migration = ''] = entry.split('\n').map(shortened)
      return { stack, node, name, migration }
    })
  return { hasFailed: valuesOf('run-failed').length > 0, failed }
}

function shortened(text: string): string {
  return text.slice(0, MAX_TEXT_LENGTH).replace(/\p{C}/gu, '?')
}
