// The requests for the releases of one stack, and the networks, secrets and configs that are sent with a release.

import { LIMITS } from '../../../../api/limits.ts'
import type {
  DeployRequest,
  ReleaseAnswer,
  ReleasedPayload,
  ReleaseJson,
  RollbackRequest,
} from '../../../../api/releases/json.ts'
import type { PlannedAction, StackPlan } from '../../../../api/stacks/stack-plan.ts'
import { SystemRandom } from '../../../../lib/random.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'
import { type ApiClient, DaemonError, orUndefined } from '../../../docker/client.ts'
import { ConnectionError } from '../../../docker/connection-error.ts'
import { RetryingReader } from '../../../docker/retrying-reader.ts'
import { PROGRAM } from '../../../line/program.ts'
import { payloadSpec } from '../created-objects.ts'
import type { DesiredStack } from '../desired-stack.ts'

/** How long swarmctl waits for the managers to answer or to apply a step. It is long enough for a manager to restart. */
export const RELEASE_TIMEOUT_MS = 60_000
const REPEAT_MS = 200

export class StackReleases {
  readonly stack: string
  readonly #client: ApiClient
  readonly #clock: Clock
  readonly #path: string

  constructor(client: ApiClient, clock: Clock, stack: string) {
    this.stack = stack
    this.#client = client
    this.#clock = clock
    this.#path = `/swarmd/stacks/${encodeURIComponent(stack)}`
  }

  /** Deletes the stack's history, which also ends a running release. A Docker Engine has none, and a refusal is left to the next request. */
  async remove(): Promise<void> {
    await this.#client.text('DELETE', `${this.#path}/releases`).catch((error: unknown) => {
      if (!(error instanceof DaemonError && (error.status === 403 || error.status === 404))) throw error
    })
  }

  /** Oldest first. */
  list(): Promise<readonly ReleaseJson[]> {
    return this.#client.json<ReleaseJson[]>('GET', `${this.#path}/releases`)
  }

  /** Fetches one release; undefined if it is not in the stack's history. */
  get(number: number, { withSpecs = false }: { readonly withSpecs?: boolean } = {}): Promise<ReleaseJson | undefined> {
    const query = { specs: withSpecs ? '1' : undefined }
    return orUndefined(this.#client.json<ReleaseJson>('GET', `${this.#path}/releases/${number}`, { query }))
  }

  deploy(request: SentRequest): Promise<ReleaseAnswer> {
    return this.#ask('releases', request)
  }

  rollBack(request: RollbackRequest): Promise<ReleaseAnswer> {
    return this.#ask('rollback', request)
  }

  /**
   * Repeats the request until it has an answer. The leader recognizes a retry by its request id.
   * @throws {ConnectionError} if it stays unknown whether the release is stored
   */
  async #ask(what: string, request: SentRequest | RollbackRequest): Promise<ReleaseAnswer> {
    const body = { ...request, RequestID: new SystemRandom().id() }
    const reader = new RetryingReader(this.#clock, RELEASE_TIMEOUT_MS)
    try {
      for (;;) {
        const answer = await reader.read(() =>
          this.#client.json<ReleaseAnswer>('POST', `${this.#path}/${what}`, { body }),
        )
        if (answer) return answer
        await sleep(this.#clock, REPEAT_MS)
      }
    } catch (error) {
      if (!(error instanceof ConnectionError || (error instanceof DaemonError && error.status === 503))) throw error
      throw new ConnectionError(
        `${error.message}\nThe cluster may have stored the release: \`${PROGRAM} stack history ${this.stack}\` shows it.`,
      )
    }
  }
}

export const isLive = ({ State }: ReleaseJson): boolean => State === 'live' || State === 'superseded'

/** "Release 4 of stack shop" */
export const titleOf = ({ Number: number, Stack }: Pick<ReleaseJson, 'Stack' | 'Number'>): string =>
  `Release ${number} of stack ${Stack}`

/** A deploy request as swarmctl sends it. Its networks are bodies of `POST /networks/create`, in which any field may be missing. */
export type SentRequest = Omit<DeployRequest, 'Networks'> & { readonly Networks?: readonly object[] }

/** The part of the request size limit that is left free for the request's options, and for the ids that the client adds. */
const SPARE_BYTES = 64 * 1024

export const isNewObject = ({ Kind, Action }: PlannedAction): boolean =>
  Kind !== 'service' && (Action === 'create' || Action === 'rotate')

export function sentObjects(
  desired: DesiredStack,
  { Actions }: StackPlan,
): Pick<SentRequest, 'Networks' | 'Secrets' | 'Configs'> {
  const payloads = (kind: 'secret' | 'config'): readonly ReleasedPayload[] =>
    Actions.filter(({ Kind }) => Kind === kind).flatMap((action): readonly ReleasedPayload[] => {
      if (isNewObject(action)) return [{ Spec: payloadSpec(desired, action) }]
      if (action.Action !== 'update') return []
      const { Data: _same, ...Spec } = payloadSpec(desired, action)
      return [{ Spec, Version: action.Version ?? 0 }]
    })
  const networks = new Set(Actions.filter((one) => one.Kind === 'network' && isNewObject(one)).map(({ Name }) => Name))
  return {
    Networks: desired.networks.own.filter(({ Name }) => networks.has(Name)),
    Secrets: payloads('secret'),
    Configs: payloads('config'),
  }
}

/** Whether the request is within the daemon's size limit. A stack's secrets and configs together may be far larger. */
export function fitsOneRequest(request: SentRequest): boolean {
  return Buffer.byteLength(JSON.stringify(request)) <= LIMITS.requestBytes - SPARE_BYTES
}
