// Distinguishes a registry that refused an image from a registry that failed. The engine passes the registry's answer on only as text, and
// all parsing of that text is in this file.

import { repositoryOfImage } from '../../api/validation/image-reference.ts'

/** Messages for a refused login and for an unknown image, from registries and from engines with either image store. */
const REFUSED_LOGIN =
  /unauthorized|authentication required|authorization failed|no basic auth credentials|incorrect username or password|access denied|denied: |forbidden|\b(?:HTTP|status(?: code)?:?) 40[13]\b/i
const UNKNOWN_IMAGE =
  /not found|(?:manifest|name) unknown|no match(?:ing manifest| for platform)|invalid reference|\b(?:HTTP|status(?: code)?:?) 40[04]\b/i
const REFUSING_STATUS: ReadonlySet<unknown> = new Set([400, 401, 403, 404])

/**
 * Whether the registry has refused the pull, because of the login or because it does not know the image.
 * @param status the HTTP status of the engine's answer; undefined for an error in the middle of the pull
 */
export function isPullRefusal(image: string, message: string, status: unknown): boolean {
  const words = withoutName(image, message)
  return REFUSING_STATUS.has(status) || REFUSED_LOGIN.test(words) || UNKNOWN_IMAGE.test(words)
}

/** The error of a task whose image is missing. After a refused login it does not say "No such image", since the image may exist. */
export function missingImageText(image: string, problem: string): string {
  if (problem === '') return `No such image: ${image}`
  return `${problem} (${REFUSED_LOGIN.test(withoutName(image, problem)) ? 'image' : 'No such image'}: ${image})`
}

/** Removes the image's name from the message, since the name could match one of the patterns. */
function withoutName(image: string, message: string): string {
  const last = repositoryOfImage(image).split('/').at(-1) ?? ''
  return message
    .split(' ')
    .filter((word) => !(word.includes('/') && word.includes(last)))
    .join(' ')
}
