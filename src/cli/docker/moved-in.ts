// Reads and writes what the cluster remembers of a project from Docker Compose.

import type { MovedIn } from '../../api/rbac/moved-in.ts'
import type { ApiClient } from './client.ts'
import { unlessTooOld } from './feature-level.ts'

export async function readMovedIn(client: ApiClient, stack: string): Promise<MovedIn> {
  return (await unlessTooOld(client.json<MovedIn>('GET', pathOf(stack)))) ?? {}
}

/** For admins, from the feature level of `movedIn`. Replaces the fields that `fields` has. */
export async function noteMovedIn(client: ApiClient, stack: string, fields: MovedIn): Promise<void> {
  await client.text('POST', pathOf(stack), { body: fields })
}

export function guardPath(stack: string): string {
  return `/swarmd/stacks/${encodeURIComponent(stack)}/guard`
}

function pathOf(stack: string): string {
  return `/swarmd/stacks/${encodeURIComponent(stack)}/moved-in`
}
