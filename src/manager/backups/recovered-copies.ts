// What `backup recover` makes of a copy (api/rbac/stack-copy.ts). No backup has its data, so it comes back as after `down`: with its mark,
// but without services and volumes.

import type { Stack } from '../../api/objects.ts'

const NO_DATA = 'the cluster was recovered from its backups, which leave out the data of a copy'

export function recoveredStack(stack: Stack): { readonly stack: Stack; readonly notices: readonly string[] } {
  const { name, copy } = stack
  if (!copy) return { stack, notices: [] }
  return {
    stack: { ...stack, copy: { ...copy, Fill: { ...copy.Fill, State: 'failed', Error: NO_DATA, HasData: false } } },
    notices: [
      `${name} is a copy, and is not recovered: deploy it with \`--data-from ${copy.Source}\` again, or run \`swarmctl down -p ${name} --volumes\`.`,
    ],
  }
}
