// Keeps file names that are not UTF-8 from nodes before 0.10.0, which would refuse their pack, or fail in the midst of an edit.

import type { NodeJson } from '../../../api/responses/docker-json.ts'
import { decodePack } from '../../../api/stacks/file-pack.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { isUtf8Name } from '../../../lib/files/byte-names.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'
import { packedPath } from '../stack/project-files.ts'

/** The API shows no node's feature level, and that of the cluster says nothing about workers. */
const OLD_VERSION = /^0\.[1-9]\./

/** @param names of files, and the targets of links @throws {CliError} */
export function requireNodesForNames(nodes: readonly NodeJson[], names: readonly string[]): void {
  const [old, name] = [nodes.find(isOldNode), names.find((one) => !isUtf8Name(one))]
  if (old && name !== undefined)
    throw new CliError(
      `the name ${printable(name)} is not UTF-8, and swarmd on ${old.Description?.Hostname} is too old for that: upgrade it, or rename the file`,
    )
}

/** A pack may go to any node. @throws {CliError} */
export function requireNodesForPacks(nodes: readonly NodeJson[], desired: DesiredStack): void {
  if (!nodes.some(isOldNode)) return
  for (const [mounted, parts] of groupBy(desired.secrets, ({ Name }) => packedPath(desired, Name) ?? '')) {
    if (mounted === '') continue
    const entries = decodePack(Buffer.concat(parts.map(({ Data = '' }) => Buffer.from(Data, 'base64'))))
    const names = entries.flatMap((entry) => [`${mounted}/${entry.path}`, entry.kind === 'link' ? entry.target : ''])
    requireNodesForNames(nodes, names)
  }
}

export function isOldNode({ Description }: NodeJson): boolean {
  return OLD_VERSION.test(Description?.SwarmdVersion ?? '')
}
