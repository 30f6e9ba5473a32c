// Says whether a service is a database, and where its data is. The user's label decides, and the guess only fills in the default.

import { SERVICE } from '../settings/services.ts'
import { settingValue } from '../settings/setting.ts'
import type { Labels, ServiceSpec } from '../spec.ts'
import { type Container, type Doubts, guessedServer } from './guess.ts'
import { type DataPlace, directoryAt, placeOf } from './place.ts'

export const DATABASE_LABEL = SERVICE.database.label

export interface DatabaseRole extends Doubts {
  readonly saidBy: 'label' | 'guess'
  /** the data directory in the container; undefined if the guess finds it on no mount */
  readonly directory: string | undefined
  /** undefined if the data is on no writable mount with a source */
  readonly place: DataPlace | undefined
}

/** What the container alone does not show. Each is asked only if the answer depends on it. */
export interface RoleFacts {
  /** whether it is a job, a step, or a service whose completion another one awaits */
  readonly isOneShot?: () => boolean
  /** where a node has found the data; only a node knows what an image starts */
  readonly reported?: () => DataPlace | undefined
}

const NO_DOUBTS: Doubts = { isConditional: false, mayBeElsewhere: false }

/**
 * undefined if the container is no database server.
 * @param container a service's spec, or a container of an engine. Only the latter has the command and the variables of its image, so a node
 *   also recognizes an image that was built from a database's.
 * @param labels of the service; undefined for a container that is no task
 */
export function databaseRole(
  container: Container | undefined,
  labels: Labels | undefined,
  { isOneShot, reported }: RoleFacts = {},
): DatabaseRole | undefined {
  const directory = databaseLabel(labels)
  if (directory === 'none') return undefined
  if (directory !== undefined)
    return { ...NO_DOUBTS, saidBy: 'label', directory, place: placeOf(directory, container?.Mounts) }
  const guess = guessedServer(container ?? {})
  if (guess?.isConditional && isOneShot?.()) return undefined
  const place = guess?.place ?? reported?.()
  if (!guess && !place) return undefined
  return {
    ...NO_DOUBTS,
    ...guess,
    saidBy: 'guess',
    directory: place && directoryAt(place),
    place,
  }
}

/** What the user has said: a directory, `none`, or undefined for nothing. */
export function databaseLabel(labels: Labels | undefined): string | undefined {
  return settingValue(SERVICE.database, labels)
}

/** The label's directory, if no writable mount of the spec holds it. */
export function unmountedDirectory({ Labels, TaskTemplate }: ServiceSpec): string | undefined {
  const directory = databaseLabel(Labels)
  const isMounted = !directory || directory === 'none' || placeOf(directory, TaskTemplate?.ContainerSpec?.Mounts)
  return isMounted ? undefined : directory
}
