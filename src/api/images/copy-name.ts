// The name of an image that a node has got from another node while the registry was down.

import { createHash } from 'node:crypto'
import { repositoryOfImage } from '../validation/image-reference.ts'
import { RESERVED_DOMAIN } from './built-image.ts'

const MAX_NAME_CHARACTERS = 40

/**
 * The copy cannot have the image's own name: the classic store gives a digest only to what it has pulled, and a tag would let one node
 * choose the image of other services and of `docker run`. With a single part after the domain, the name belongs to no stack, so no
 * deployer may use it. Engines keep these names, so the recipe must not change.
 */
export function copyName(serviceId: string, image: string): string {
  const last = repositoryOfImage(image).split('/').at(-1) ?? ''
  const readable = last.replace(/[^a-z0-9]/g, '').slice(0, MAX_NAME_CHARACTERS)
  const hash = createHash('sha256').update(`${serviceId} ${image}`).digest('hex')
  return `${RESERVED_DOMAIN}/copy-of-${readable || 'image'}:${hash.slice(0, 32)}`
}
