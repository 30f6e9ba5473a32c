// The status message of an update that cannot stop an old task yet. Clients recognize it by its first words.

export function updateWaitText(what: 'update' | 'rollback', reason: string): string {
  return `${what} waits: ${reason}`
}
