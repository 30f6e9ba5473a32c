// Removes objects of a stack one by one, and goes on after a failure.

import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError } from '../../docker/client.ts'

/** Removes the objects and prints errors. @returns false if an object could not be removed */
export async function removeEach(context: Context, client: ApiClient, objects: readonly Removal[]): Promise<boolean> {
  let isComplete = true
  for (const object of objects) {
    context.stdout.write(`Removing ${object.kind} ${object.name}\n`)
    const error = await tryToRemove(client, object)
    if (error === undefined) continue
    report(context, object, error)
    isComplete = false
  }
  return isComplete
}

export const report = (context: Context, { kind, id }: Removal, error: string) =>
  void context.stderr.write(`Failed to remove ${kind} ${id}: ${error}\n`)

/** @returns the daemon's error, or undefined if the object is removed or did not exist */
export async function tryToRemove(client: ApiClient, { kind, id }: Removal): Promise<string | undefined> {
  try {
    await client.text('DELETE', `/${kind}s/${encodeURIComponent(id)}`)
    return undefined
  } catch (error) {
    if (!(error instanceof DaemonError)) throw error
    return error.status === 404 ? undefined : error.message
  }
}

export interface Removal {
  readonly kind: 'service' | 'secret' | 'config' | 'network'
  readonly id: string
  readonly name: string
}
