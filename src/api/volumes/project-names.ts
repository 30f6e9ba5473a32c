// The names of the volumes that hold a project's data. A name depends on nothing but the path, because a later `up` must find the
// same data, and two paths never get the same name.

import { createHash } from 'node:crypto'

const MOST_CHARACTERS = 100

/** The volume's name without the stack's: `dir-data.mysql` for `./data/mysql`. */
export function folderVolume(name: string): string {
  return `dir-${dotted(name.replace(/^\.\//, ''))}`
}

/** Like `folderVolume`, for a single file. The name says so, because the next `up` may run where that file is missing. */
export function fileVolume(name: string): string {
  return folderVolume(name).replace(/^dir/, 'file')
}

/** The volume's name without the stack's. Each replica has its own, as each container has in Compose. */
export function anonymousVolume(service: string, target: string): string {
  return `anon-${dotted([service, ...target.split('/').filter(Boolean)].join('/'))}.{{.Task.Slot}}`
}

/** The name that the volume of a mount has for the first replica. */
export function firstVolumeName(source: string): string {
  return slotVolumeName(source, 1)
}

export function slotVolumeName(source: string, slot: number): string {
  return source.replaceAll('{{.Task.Slot}}', String(slot))
}

/** Whether the engine has made up this name. */
export function isAnonymousName(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name)
}

/** Whether a volume, without the stack's name, is named after a path inside the folder. In doubt it is. */
export function isVolumeInside(folder: string, volume: string): boolean {
  const start = (folder.match(/[\w-]+/g) ?? []).map((word) => `${word}.`).join('')
  return volume.startsWith(`dir-${start}`) || volume.startsWith(`file-${start}`)
}

function dotted(path: string): string {
  const words = path.match(/[\w-]+/g) ?? []
  if (words.join('/') === path && path.length <= MOST_CHARACTERS) return words.join('.')
  // Only these names have two dots in a row.
  const digest = createHash('sha256').update(path).digest('hex').slice(0, 8)
  return `${words.join('.').slice(-MOST_CHARACTERS)}..${digest}`
}
