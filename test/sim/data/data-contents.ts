// Compares the contents of disks. Writes are only ever appended and copied, so one disk has all writes of another exactly if it has the
// other's last write at the same place.

import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { Disk, Write } from '../machine/simulated-volumes.ts'

export type Contents = readonly Write[]

export interface PlacedDisk extends Disk {
  readonly machine: SimMachine
}

export function allDisks(machines: readonly SimMachine[]): readonly PlacedDisk[] {
  return machines.flatMap((machine) => machine.volumes.disks().map((disk) => ({ ...disk, machine })))
}

/** The contents of the volume that a container on the machine would get under this name. */
export function contentsAt(machine: SimMachine | undefined, name: string): Contents {
  return machine?.volumes.volumes.get(name)?.writes ?? []
}

export function contains(whole: Contents, part: Contents): boolean {
  return part.length === 0 || isSameWrite(whole[part.length - 1], part.at(-1))
}

/** Whether both descend from the same first write. */
export function isSameLine(one: Contents, other: Contents): boolean {
  return isSameWrite(one[0], other[0])
}

export function commonLength(one: Contents, other: Contents): number {
  const differs = one.findIndex((write, at) => !isSameWrite(write, other[at]))
  return differs < 0 ? one.length : differs
}

function isSameWrite(one: Write | undefined, other: Write | undefined): boolean {
  return one !== undefined && one.id === other?.id && one.name === other.name
}
