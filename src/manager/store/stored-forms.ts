// Converts the objects that earlier versions have stored, so that rules see one form. The store does it for all that it holds, whether from
// a log entry, a snapshot or a backup.
//
// The state's hash and snapshots keep the stored form. Managers of 0.9.0 compare their hashes with ours, and old log entries carry the
// hashes of their time, so another hash would stop this manager. An object is stored in its current form with its next change, so 0.9.0
// must read that form in the same way. A field whose absence has a meaning is not converted.

import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import { paddedLogin } from '../../api/images/registry-login.ts'
import type { Cluster, Service, Stack, StoreObject, UpdateProgress } from '../../api/objects.ts'

/** The stored form of each converted object. */
const STORED = new WeakMap<StoreObject, StoreObject>()

/** Returns the object itself if it has the current form. */
export function currentForm(stored: StoreObject): StoreObject {
  const current = converted(stored)
  if (current !== stored) STORED.set(current, stored)
  return current
}

/** The object as `currentForm` has got it. */
export function storedForm(current: StoreObject): StoreObject {
  return STORED.get(current) ?? current
}

/** Tasks are not converted: `Store` merges their versions, and would have to merge their stored forms too. */
function converted(object: StoreObject): StoreObject {
  if (object.kind === 'cluster') return withOldestLevel(object)
  if (object.kind === 'service') return withWholeProgress(withPaddedLogins(object))
  if (object.kind === 'stack') return withVolumeExceptions(object)
  return object
}

/** This also holds for a level that an upgrade has pinned. */
function withOldestLevel(cluster: Cluster): Cluster {
  return cluster.featureLevel >= OLDEST_LEVEL ? cluster : { ...cluster, featureLevel: OLDEST_LEVEL }
}

/** Up to 0.2.0, a login was stored without its padding. An engine takes that for no login. */
function withPaddedLogins(service: Service): Service {
  const { registryAuth, previousRegistryAuth, schedule } = service
  const run = schedule?.runTemplate
  const logins = [registryAuth, previousRegistryAuth, run?.registryAuth ?? '']
  if (logins.every((login) => login === paddedLogin(login))) return service
  return {
    ...service,
    registryAuth: paddedLogin(registryAuth),
    previousRegistryAuth: paddedLogin(previousRegistryAuth),
    ...(run && { schedule: { ...schedule, runTemplate: { ...run, registryAuth: paddedLogin(run.registryAuth) } } }),
  }
}

/** Up to 0.9.0, `failedSlots` came with the first failure. Early versions named no cause of a wait, because they waited only for a node. */
function withWholeProgress(service: Service): Service {
  const progress = service.updateProgress
  if (!progress) return service
  const { failedSlots, waitsSince, waitsFor }: Partial<UpdateProgress> = progress
  const lacksCause = waitsSince !== undefined && waitsFor === undefined
  if (failedSlots && !lacksCause) return service
  const whole = { ...progress, failedSlots: failedSlots ?? [] }
  return { ...service, updateProgress: lacksCause ? { ...whole, waitsSince, waitsFor: 'node' } : whole }
}

/** Up to 0.9.0, there were no exceptions for volumes. */
function withVolumeExceptions(stack: Stack): Stack {
  const { exceptions } = stack
  return exceptions.volumes !== undefined ? stack : { ...stack, exceptions: { ...exceptions, volumes: [] } }
}
