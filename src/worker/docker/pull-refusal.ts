// Tells a registry that has refused an image from one that has failed. An engine passes the registry's answer on only as text, so this is
// the one place that reads it.

import { repositoryOfImage } from '../../api/validation/image-reference.ts'

/** How registries, and engines with either image store, word a refused login and an unknown image. */
const REFUSAL =
  /unauthorized|authentication required|authorization failed|no basic auth credentials|incorrect username or password|access denied|denied: |forbidden|not found|(?:manifest|name) unknown|no match(?:ing manifest| for platform)|invalid reference|\b(?:HTTP|status(?: code)?:?) 40[0134]\b/i
const REFUSING_STATUS: ReadonlySet<unknown> = new Set([400, 401, 403, 404])

/** @param status of the engine's answer; undefined for an error in the middle of the pull */
export function isPullRefusal(image: string, message: string, status: unknown): boolean {
  // The text repeats the image's name, which may contain any word.
  const last = repositoryOfImage(image).split('/').at(-1) ?? ''
  const words = message.split(' ').filter((word) => !(word.includes('/') && word.includes(last)))
  return REFUSING_STATUS.has(status) || REFUSAL.test(words.join(' '))
}
