// The links that containers have in the data plane's namespace, before this process has taken that over.

import { existsSync } from 'node:fs'
import { BRIDGE_PORT_PREFIX, type DataPlaneConfig, namespacePath } from '../records/data-plane-config.ts'
import { hostCommand } from './host-command.ts'

/** The names of their bridge ports; none after a boot. */
export async function containerLinks(config: DataPlaneConfig): Promise<readonly string[]> {
  const path = namespacePath(config)
  if (!existsSync(path)) return []
  const { stdout } = await hostCommand(path)(['ip', '-br', 'link', 'show', 'type', 'veth'])
  return (stdout.match(/^[^\s@]+/gm) ?? []).filter((name) => name.startsWith(BRIDGE_PORT_PREFIX))
}
