// The name of an image that a node has got from another node while the registry was down, or no longer had it.

import { createHash } from 'node:crypto'
import { repositoryOfImage } from '../validation/image-reference.ts'
import { RESERVED_DOMAIN } from './built-image.ts'

const MAX_NAME_CHARACTERS = 40

/**
 * Returns the name under which a node stores an image that it got from another node. The original name cannot be used: the classic image
 * store records a digest only for pulled images, and with a tag, the sending node could replace the image of other services and of
 * `docker run`. The new name has only one part after the domain, so it belongs to no stack, and no deployer may use it. Engines store these
 * names, so the format must not change.
 */
export function copyName(serviceId: string, image: string): string {
  const last = repositoryOfImage(image).split('/').at(-1) ?? ''
  const readable = last.replace(/[^a-z0-9]/g, '').slice(0, MAX_NAME_CHARACTERS)
  const hash = createHash('sha256').update(`${serviceId} ${image}`).digest('hex')
  return `${RESERVED_DOMAIN}/copy-of-${readable || 'image'}:${hash.slice(0, 32)}`
}
