// The message of an update that keeps a task running because its successor has no place. Managers write it, and clients recognize it.

export function updateWaitText(what: 'update' | 'rollback', reason: string): string {
  return `${what} waits: ${reason}`
}

/** The reason in such a message; undefined for any other message. */
export function updateWaitReason(message: string | undefined): string | undefined {
  return /^(?:update|rollback) waits: (.+)$/s.exec(message ?? '')?.[1]
}
