// Says who has /var/run/docker.sock on a host: swarmd or the engine. packaging/docker-socket.sh does the work there.

import type { InfoJson } from '../../../../api/responses/docker-json.ts'
import { poll } from '../../../../lib/async/poll.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { HostShell } from './host-shell.ts'

const START_MS = 120_000
const SOCKET_TOOL = '"$(dirname "$(readlink -f "$(command -v swarmd)")")/docker-socket"'

/** Giving the path to swarmd restarts it. @returns who has the path afterwards @throws {HostError} */
export async function setDockerSocket(shell: HostShell, owner: string): Promise<string> {
  // The tool is missing if swarmd comes from npm, or its package is already removed.
  const without =
    owner === 'swarmd'
      ? 'echo "its swarmd has no docker-socket tool: install a package" >&2; exit 1'
      : 'echo engine; exit'
  const script = `tool=${SOCKET_TOOL}\n[ -x "$tool" ] || { ${without}; }\n"$tool" ${owner}`
  return (await shell.run(script, { timeoutMs: 300_000 })).trim()
}

/** Waits until a restarted swarmd is back in its cluster, and unlocks it if needed. @throws {CliError} */
export async function awaitMember(shell: HostShell, UnlockKey: string, clock: Clock): Promise<void> {
  const client = shell.client()
  const isBack = await poll(clock, { everyMs: 500, withinMs: START_MS }, async () => {
    try {
      const { Swarm } = await client.json<InfoJson>('GET', '/info')
      if (Swarm?.LocalNodeState === 'locked') await client.text('POST', '/swarm/unlock', { body: { UnlockKey } })
      if (Swarm?.ControlAvailable) await client.text('GET', '/nodes')
      return Swarm?.LocalNodeState === 'active'
    } catch (error) {
      if (error instanceof CliError) return false
      throw error
    }
  })
  if (!isBack)
    throw new CliError(`${shell.login}: swarmd has not returned to the cluster: see "journalctl -u swarmd" there`)
}
