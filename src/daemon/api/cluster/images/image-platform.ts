// Chooses the variant of an image that a node can run.

import type { ImageContent } from '../../../../api/images/image-content.ts'
import type { Platform } from '../../../../api/spec.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { isArchitecture, runsArchitecture } from '../../../../manager/tasks/architecture.ts'

/** Whether the image is built for the node's own processor. A field that the image or the node leaves empty counts as a match. */
export function isNative(image: ImageContent, node: Platform): boolean {
  return fits(image, node, isArchitecture)
}

export function canRun(image: ImageContent, node: Platform): boolean {
  return fits(image, node, runsArchitecture)
}

/** @throws {CodedError} if the node can run none of the variants */
export function variantFor<T extends ImageContent>(variants: readonly T[], node: Platform): T {
  // Engines choose the highest version of 32-bit Arm that the processor supports.
  const sorted = variants.toSorted((one, other) => compareText(other.architecture, one.architecture))
  const found = sorted.find((one) => isNative(one, node)) ?? sorted.find((one) => canRun(one, node))
  if (found) return found
  const names = variants.map(({ os, architecture }) => `${os}/${architecture}`).join(', ')
  throw new CodedError(
    'FAILED_PRECONDITION',
    `not sent: the node is ${node.OS}/${node.Architecture}, the image is for ${names}`,
  )
}

function fits(
  { os, architecture }: ImageContent,
  { OS, Architecture }: Platform,
  runs: typeof isArchitecture,
): boolean {
  return (!os || !OS || os === OS) && (!architecture || !Architecture || runs(Architecture, architecture))
}
