// Connects to another node's engine, for transfers without a time limit. A transfer is aborted when the node counts as down, because a
// machine that loses power does not close its connections.

import type { Duplex } from 'node:stream'
import type { Node } from '../../../api/objects.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import { Engine } from '../../engine/engine.ts'

export interface NodeEngineOptions {
  readonly view: StoreView
  readonly dial: () => Promise<Duplex>
  readonly clock: Clock
  /** aborts all requests to the engine */
  readonly signal: AbortSignal
}

const CHECK_MS = 1_000

export function nodeEngine({ id, description }: Node, { view, dial, clock, signal }: NodeEngineOptions): Engine {
  const name = `node ${description.Hostname ?? id}`
  const isDown = (): boolean => (view.get('node', id)?.status.state ?? 'down') === 'down'
  const watch = async (tunnel: Duplex): Promise<void> => {
    const closed = new AbortController()
    tunnel.once('close', () => closed.abort())
    do await sleep(clock, CHECK_MS, signal, closed.signal)
    while (!tunnel.destroyed && !signal.aborted && !isDown())
    tunnel.destroy(new CodedError('NODE_UNREACHABLE', signal.aborted ? 'the transfer was ended' : `${name} is down`))
  }
  const watched = async (): Promise<Duplex> => {
    const tunnel = await dial().catch((error: unknown) => {
      if (errorCode(error) !== 'STREAM_TIMEOUT') throw error
      throw new CodedError(
        'STREAM_TIMEOUT',
        `${name} did not connect to this manager: the way between them may be cut`,
        { retryable: true },
      )
    })
    void watch(tunnel)
    return tunnel
  }
  return new Engine({ kind: 'dialed', name, dial: watched }, clock)
}
