/** The answer of `DELETE /swarmd/stacks/{id}/copy`. */
export interface RemovedCopyJson {
  readonly Removed: readonly CopyDataJson[]
  /** What a later request can delete. Unless this is empty, the stack is still a copy. */
  readonly Failed: readonly (CopyDataJson & { readonly Reason: string })[]
  /** what swarmd does not delete, such as the files in a node's folder, each as a sentence */
  readonly Notes: readonly string[]
}

export interface CopyDataJson {
  readonly Node: string
  readonly Name: string
}
