// The leader's commands that copy an image from one node to another over a link (api/links/commands.ts). Neither node gets access to the
// other's engine.

/**
 * An ArchivePlan as JSON: which files of an image's archive are sent. The receiver applies the plan too, as it does not trust the sender.
 */
export interface PlanJson {
  readonly paths: readonly string[]
  readonly isBare: boolean
  readonly added: readonly (readonly [path: string, text: string])[]
}

export interface FoundImage {
  readonly name: string
  readonly id: string
  readonly fingerprint: string
  /** Whether the image is known to come from a registry. containerd's image store does not tell. */
  readonly isPulled: boolean
}

export type ImageCommand =
  /** Answers with a FoundImage for each of the names that the engine has. */
  | { readonly kind: 'find-images'; readonly names: readonly string[] }
  /** Answers with the listing of the image's archive, as JSON. */
  | { readonly kind: 'list-image'; readonly name: string }
  | { readonly kind: 'send-image'; readonly name: string; readonly plan: PlanJson; readonly link: string }
  /** Answers with the names and ids that the engine has loaded. */
  | { readonly kind: 'load-image'; readonly plan: PlanJson; readonly link: string }
