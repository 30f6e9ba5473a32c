// The daemon delays its answer to `swarm leave` and `node rm` while volumes move. Meanwhile these commands print what they wait for, and
// cancel the request if there is no progress.

import { type BlockerJson, blockersProgress, blockersText } from '../../api/volumes/retirement.ts'
import { sleep } from '../../lib/time/clock.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../lib/time/no-progress.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { CliError } from '../line/cli-error.ts'

const POLL_MS = 1_000

export interface Retirement {
  readonly method: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  /** the API path that returns the volumes and tasks that still need the node */
  readonly blockersPath: string
  /** how messages name the node, such as `this node` or `node n2` */
  readonly node: string
}

/**
 * @returns the body of the answer
 * @throws {CliError} if the daemon refuses, or if the volumes make no progress
 */
export async function retire(context: Context, retirement: Retirement): Promise<string> {
  const client = await context.client()
  const over = new AbortController()
  try {
    const answer = await Promise.race([
      client.text(retirement.method, retirement.path, {
        headers: retirement.headers ?? {},
        signal: over.signal,
        lasts: 'long',
      }),
      showBlockers(context, client, retirement, over.signal),
    ])
    return answer ?? ''
  } finally {
    over.abort()
  }
}

async function showBlockers(
  { clock, stderr }: Context,
  client: ApiClient,
  { blockersPath, node }: Retirement,
  over: AbortSignal,
): Promise<void> {
  const noProgress = new NoProgressTimer()
  const shown = new Map<string, string>()
  for (await sleep(clock, POLL_MS, over); !over.aborted; await sleep(clock, POLL_MS, over)) {
    // Errors are ignored: a Docker Engine lacks this route, and any other lasting error also fails the main request.
    const answer = await client
      .json<{ readonly Holds: readonly BlockerJson[] }>('GET', blockersPath, { signal: over })
      .catch(() => undefined)
    if (!answer) continue
    const { Holds } = answer
    for (const { Subject, State } of Holds) {
      if (shown.get(Subject) !== State) stderr.write(`Waiting for ${Subject}: ${State}\n`)
      shown.set(Subject, State)
    }
    if (noProgress.lastedMs(blockersProgress(Holds), clock.nowMs()) >= NO_PROGRESS_MS) {
      const why = Holds.length > 0 ? `:\n${blockersText(Holds)}` : ''
      throw new CliError(`${node} has not left the swarm: ${noProgressText(NO_PROGRESS_MS)}${why}`)
    }
  }
}
