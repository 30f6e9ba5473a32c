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
  /** Whether it waits for its data, if that is a folder of a node. The label `io.swarmctl.binds` overrules this. */
  readonly waitsForFolder: boolean
  /** The programs that the guess knows fill even a new directory with megabytes. Another one may have one small file. */
  readonly mayBeSmall: boolean
}

/** What the container alone does not show. Each is asked only if the answer depends on it. */
export interface RoleFacts {
  /** whether it is a job, a step, or a service whose completion another one awaits */
  readonly isOneShot?: () => boolean
  /** where a node has found the data; only a node knows what an image starts */
  readonly reported?: () => DataPlace | undefined
  /** whether other servers could refill an empty folder */
  readonly isClusterMember?: () => boolean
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
  { isOneShot, reported, isClusterMember }: RoleFacts = {},
): DatabaseRole | undefined {
  const directory = databaseLabel(labels)
  if (directory === 'none') return undefined
  const guess = guessedServer(container ?? {})
  if (directory !== undefined) {
    const place = placeOf(directory, container?.Mounts)
    return { ...NO_DOUBTS, saidBy: 'label', directory, place, waitsForFolder: !!place, mayBeSmall: !guess }
  }
  if (guess?.isConditional && isOneShot?.()) return undefined
  const place = guess?.place ?? reported?.()
  if (!guess && !place) return undefined
  return {
    ...NO_DOUBTS,
    ...guess,
    saidBy: 'guess',
    directory: place && directoryAt(place),
    place,
    waitsForFolder: !!place && !isClusterMember?.(),
    mayBeSmall: false,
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
