// Distinguishes a registry that refused an image from a registry that failed, or a proxy that answered in its place. The engine passes the
// answer on only as text, and all parsing of that text is in this file.

import { repositoryOfImage } from '../../api/validation/image-reference.ts'

/** The errors that a registry puts into the body of its answer, as engines with either image store report them. */
const REGISTRY_ERROR =
  /\b(?:unauthorized|denied)\b|no basic auth credentials|authorization failed|(?:manifest|name) unknown|(?:manifest for|repository|artifact) (?:\S+ )?not found/
/** The engine has found the image unusable itself, so another node's copy would not help. */
const UNUSABLE = /no match(?:ing manifest| for platform)|invalid reference/
/**
 * A response body that is not a registry error. Older engines quote it. Newer ones make an error of the status, with the body as its
 * message: nothing, a page, or the name of the status.
 */
const OTHER_BODY =
  /error parsing HTTP \d+ response body|<[a-zA-Z!?]|(?:unauthorized|denied): *(?:$|\{|(?:40[13] )?(?:Unauthorized|Forbidden)\s*$|.*\n$)/
/** containerd's image store asks with HEAD, so it knows only the status of the answer. */
const STATUS_ONLY = /failed to resolve reference.*(?:not found|\b40[0134]\b)/s
const REFUSED_LOGIN =
  /unauthorized|authentication required|authorization failed|no basic auth credentials|incorrect username or password|(?<!permission )\bdenied\b|forbidden|\b(?:HTTP|status(?: code)?:?) 40[13]\b/i

/**
 * Whether the registry itself has refused the pull, because of the login or because it does not know the image.
 * @returns undefined if the message has only a status, which may also come from a proxy
 */
export function isPullRefusal(image: string, message: string): boolean | undefined {
  const words = withoutName(image, message)
  if (OTHER_BODY.test(words)) return false
  if (REGISTRY_ERROR.test(words) || UNUSABLE.test(words)) return true
  return STATUS_ONLY.test(words) ? undefined : false
}

export function isRefusedLogin(image: string, message: string): boolean {
  return REFUSED_LOGIN.test(withoutName(image, message))
}

/** The error of a task whose image is missing. After a refused login it does not say "No such image", since the image may exist. */
export function missingImageText(image: string, problem: string): string {
  if (problem === '') return `No such image: ${image}`
  if (!isRefusedLogin(image, problem)) return `${problem} (No such image: ${image})`
  return `${problem} (image: ${image}); if it is private, run docker login and deploy or update with --with-registry-auth`
}

/** Removes the image's name from the message, since the name could match one of the patterns. */
function withoutName(image: string, message: string): string {
  const last = repositoryOfImage(image).split('/').at(-1) ?? ''
  const namesImage = (word: string): boolean => word.includes(last) && /[/@]|:\w/.test(word) && !word.includes('<')
  return message
    .split(' ')
    .filter((word) => !namesImage(word))
    .join(' ')
}
