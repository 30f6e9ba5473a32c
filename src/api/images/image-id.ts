// Recognises an image that is given by its id instead of a name.

/** Registries do not know ids, so such an image is neither looked up nor pulled. */
export function isImageId(image: string): boolean {
  return /^(sha256:)?[0-9a-f]{64}$/.test(image)
}
