// The bodies of the requests and responses that copy images to nodes.

/** A line of the answer to a push. */
export interface PushLine {
  readonly Node: string
  readonly State: 'present' | 'sending' | 'loaded' | 'failed'
  /** the number of sent layers, and of all layers */
  readonly Layers?: number
  readonly Total?: number
  readonly Bytes?: number
  readonly Message?: string
}

/** `GET /swarmd/stacks/{name}/images/platforms` */
export interface BuildPlatformsJson {
  /** platforms of the nodes that accept tasks, such as `linux/amd64`; the most frequent first */
  readonly Platforms: readonly string[]
}

/** `POST /swarmd/stacks/{name}/images/offer?name=` */
export interface ImageOffer {
  /** DiffIDs, lowest layer first */
  readonly Layers: readonly string[]
}

export interface OfferAnswer {
  /** Whether the manager already has the image, so that no upload is needed. */
  readonly Present: boolean
  /** how many layers, counted from the lowest, the upload may leave out */
  readonly Common: number
}

/**
 * The name of the first file in the gzipped tar archive that `POST /swarmd/stacks/{name}/images/load?name=` takes. This file contains an
 * UploadHead. Every other file is a layer, and is named after the layer's `Digest`.
 */
export const UPLOAD_HEAD = 'image.json'

export interface UploadHead {
  /** the file of the image's configuration, in base64 */
  readonly Config: string
  /** Describes every layer, including those that the upload omits. A compressed layer's digest differs from its DiffID. */
  readonly Layers: readonly { readonly Digest: string; readonly Size: number }[]
}

/** The HTTP status of a refused upload that may succeed if the client repeats it with all layers. */
export const LAYERS_MISSING_STATUS = 409
