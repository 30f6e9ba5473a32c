// Lists the containers' links in the data plane's namespace. This works before the process has set up its data plane.

import { existsSync } from 'node:fs'
import { BRIDGE_PORT_PREFIX, type DataPlaneConfig, namespacePath } from '../records/data-plane-config.ts'
import { hostCommand } from './host-command.ts'

/** Returns the names of the containers' bridge ports; empty after a reboot. */
export async function containerLinks(config: DataPlaneConfig): Promise<readonly string[]> {
  const path = namespacePath(config)
  if (!existsSync(path)) return []
  const { stdout } = await hostCommand(path)(['ip', '-br', 'link', 'show', 'type', 'veth'])
  return (stdout.match(/^[^\s@]+/gm) ?? []).filter((name) => name.startsWith(BRIDGE_PORT_PREFIX))
}
