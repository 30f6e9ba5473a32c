// Lets an import or a fill record which node has a slot's data, before the slot has a task and possibly before the node has joined.

import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import type { VolumeClaimJson } from '../../../api/volumes/json.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { newVolume, updated } from '../../volumes/claims/binding.ts'
import type { ControlContext } from '../context.ts'

const MAX_SLOTS = 1_000
const MAX_PATH_LENGTH = 1_024
const HOSTNAME = /^[^\s/]{1,255}$/
export const SERVICE_NAME = /^[\w.-]{1,63}$/

/**
 * Claims the volume `Name` on `Node` for each of the slots, except for slots that already claim a volume of this name.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export async function claimVolume(
  context: ControlContext,
  { Name = '', Node = '', Slots = [] }: VolumeClaimJson,
): Promise<void> {
  const isPath = isFolder(Name) && Name.length <= MAX_PATH_LENGTH
  if (!isPath && !isVolumeName(Name)) throw invalidArgument('Name must be the name of a volume, or an absolute path')
  if (!HOSTNAME.test(Node)) throw invalidArgument('Node must be a host name')
  const given = Slots.map(({ Service = '', Slot = 0 }) => ({ service: Service, slot: Slot }))
  if (
    given.length === 0 ||
    given.length > MAX_SLOTS ||
    given.some(({ service, slot }) => !SERVICE_NAME.test(service) || slot < 1)
  )
    throw invalidArgument(
      `Slots must have 1 to ${MAX_SLOTS} entries, each with the name of a service and a slot from 1`,
    )
  await proposeCurrent(context, (view) => {
    const since = formatTime(context.clock.wallMs())
    const distinct = new Map(given.map((one) => [`${one.service}.${one.slot}`, { ...one, serviceId: '', since }]))
    const slots = [...distinct.values()].filter(
      ({ service, slot }) => !view.volumesOfSlot(service, slot).some(({ spec }) => spec.Name === Name),
    )
    if (slots.length === 0) return undefined
    const named = view.list('node').filter(({ id, description }) => id === Node || description.Hostname === Node)
    const node = named.find(({ status }) => status.state !== 'down')
    const nodeId = node?.id ?? Node
    const known = view.volumeAt(nodeId, Name) ?? named.flatMap(({ id }) => view.volumeAt(id, Name) ?? [])[0]
    if (known) return [updated(known, { slots: [...known.slots, ...slots] })]
    const object = newVolume(context.random.id(), {
      spec: { Name, Labels: {} },
      nodeId,
      storage: isPath ? 'fixed' : 'plain',
      presence: 'present',
      slots,
      ...(!node && { awaits: 'node' }),
    })
    return [{ kind: 'create', object }]
  })
}
