// Tells the folders that projects have kept from Compose among the records of volumes. Of all folders, only those have a `Source`. Pure.

import { overlaps } from '../mounts/bind-sources.ts'
import { isFolder } from '../mounts/stored-folders.ts'
import type { VolumeJson } from '../volumes/json.ts'

/** Those that have files in common with `path`, and that the stack does not use itself. */
export function keptFoldersOfOthers(
  stack: string,
  path: string,
  volumes: readonly VolumeJson[],
): readonly VolumeJson[] {
  return volumes.filter(
    ({ Name, Source, Slots, Stacks = [] }) =>
      isFolder(Name) && Source && Slots.length > 0 && !Stacks.includes(stack) && overlaps(Name, path),
  )
}

export function usersText({ Slots }: VolumeJson): string {
  return [...new Set(Slots.map((slot) => slot.replace(/\.\d+$/, '')))].join(', ')
}
