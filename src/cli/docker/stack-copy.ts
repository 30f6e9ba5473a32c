// Reads whether a stack is a copy of another (api/rbac/stack-copy.ts).

import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import type { StackCopyJson } from '../../api/volumes/copy-json.ts'
import type { ApiClient } from './client.ts'
import { unlessTooOld } from './feature-level.ts'

/** undefined if the stack is no copy. */
export async function readCopy(client: ApiClient, stack: string): Promise<StackCopy | undefined> {
  return (await unlessTooOld(client.json<StackCopyJson>('GET', copyPath(stack))))?.Copy
}

export function copyPath(stack: string): string {
  return `/swarmd/stacks/${encodeURIComponent(stack)}/copy`
}
