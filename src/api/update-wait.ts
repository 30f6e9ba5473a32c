// The message of an update that keeps a task running. Older clients recognize it by its first words.

export function updateWaitText(what: 'update' | 'rollback', reason: string): string {
  return `${what} waits: ${reason}`
}
