// Makes a request that creates or starts an exec wait while swarmd has paused its container for a copy or a backup.

import type { PauseGate } from '../../../worker/volumes/pause-gate.ts'
import type { Engine } from '../../engine/engine.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'

interface Inspected {
  readonly ContainerID?: string
  readonly Mounts?: readonly { readonly Name?: string; readonly RW: boolean }[] | null
}

/** Runs `pass`, which passes the request to this machine's engine. @param gate undefined on a machine that is in no cluster */
export function outsidePause<T>(
  { engine, gate }: { readonly engine: Engine; readonly gate: PauseGate | undefined },
  { name, id }: AuthorizedRequest,
  pass: () => Promise<T>,
): Promise<T> {
  if (!gate || !['/containers/{id}/exec', '/exec/{id}/start'].includes(name.path)) return pass()
  const inspect = async (kind: 'containers' | 'exec', which: string): Promise<Inspected> => {
    const { status, body } = await engine.get(`/${kind}/${encodeURIComponent(which)}/json`)
    return status === 200 ? (JSON.parse(body) as Inspected) : {} // the request itself then gets the engine's error
  }
  return gate.exec(async () => {
    const container = name.object === 'exec' ? (await inspect('exec', id)).ContainerID : id
    const { Mounts } = container === undefined ? {} : await inspect('containers', container)
    return (Mounts ?? []).flatMap(({ Name, RW }) => (RW && Name ? [Name] : []))
  }, pass)
}
