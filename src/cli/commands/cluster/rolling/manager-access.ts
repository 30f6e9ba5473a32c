// The requests of a rollout. The manager that the user has selected restarts too, so they go to another one over ssh when it fails.

import type { StatusJson } from '../../../../api/observe/problems.ts'
import type { NodeJson, ServiceJson, SwarmJson, TaskJson } from '../../../../api/responses/docker-json.ts'
import type {
  RebalancePlanJson,
  RebalanceRequestJson,
  RebalanceStatusJson,
} from '../../../../api/responses/rebalance.ts'
import type { StackPlan } from '../../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { printValue } from '../../../../lib/go-text/template/value.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import { type ApiClient, DaemonError } from '../../../docker/client.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { HostShell } from '../hosts/host-shell.ts'
import type { ClusterState } from './cluster-state.ts'
import type { LabelChanges, Managers } from './rollout-run.ts'

/** A machine that shuts down may leave a connection open without ever answering. */
const ANSWER_MS = 20_000

export class ManagerAccess implements Managers {
  readonly #clock: Clock
  readonly #ways: (() => ApiClient)[]
  #at = 0
  #client: ApiClient

  constructor(client: ApiClient, clock: Clock) {
    this.#clock = clock
    this.#client = client
    this.#ways = [() => client]
  }

  addWay(manager: HostShell): void {
    this.#ways.push(() => manager.client())
  }

  read(): Promise<ClusterState | string> {
    return this.#attempt(readState, this.#ways.length)
  }

  relabel({ swarm }: ClusterState, changes: LabelChanges): Promise<string | undefined> {
    const labels = Object.entries({ ...swarm.Spec.Labels, ...changes }).filter(([, value]) => value !== undefined)
    const body = { ...swarm.Spec, Labels: Object.fromEntries(labels) }
    const query = { version: printValue(swarm.Version?.Index ?? 0) }
    return this.#attempt(async (client, signal) => {
      await client.text('POST', '/swarm/update', { query, body, signal })
      return undefined
    })
  }

  rebalance(body: RebalanceRequestJson): Promise<readonly string[] | string> {
    return this.#attempt(
      async (client, signal) =>
        (await client.json<RebalancePlanJson>('POST', '/swarmd/rebalance', { body, signal })).Begun,
    )
  }

  /** Asks for an empty plan, because only a plan of 0.9.0 tells whether its level is still that of an older version. */
  featureLevel(): Promise<number | string> {
    return this.#attempt(async (client, signal) => {
      const plan = await client.json<Required<StackPlan>>('POST', '/swarmd/plan', { body: {}, signal })
      return plan.FeatureLevel
    }, this.#ways.length)
  }

  get<T extends object>(path: string): Promise<T | string> {
    return this.#attempt((client, signal) => client.json<T>('GET', path, { signal }), this.#ways.length)
  }

  /** The key is empty without autolock. It is not asked for then, because the audit log records that request. */
  unlockKey(): Promise<{ readonly UnlockKey: string } | string> {
    return this.#attempt(async (client, signal) => {
      const { Spec } = await client.json<SwarmJson>('GET', '/swarm', { signal })
      if (!Spec.EncryptionConfig?.AutoLockManagers) return { UnlockKey: '' }
      return client.json<{ readonly UnlockKey: string }>('GET', '/swarm/unlockkey', { signal })
    }, this.#ways.length)
  }

  /** @throws {DaemonError} if the user lacks the right */
  async #attempt<T>(work: (client: ApiClient, signal: AbortSignal) => Promise<T>, tries = 1): Promise<T | string> {
    const limit = new AbortController()
    const timer = this.#clock.setTimer(ANSWER_MS, () => limit.abort())
    try {
      return await work(this.#client, limit.signal)
    } catch (error) {
      if (error instanceof DaemonError && error.status === 403) throw error
      if (!limit.signal.aborted && !(error instanceof CliError)) throw error
      this.#at = (this.#at + 1) % this.#ways.length
      this.#client = this.#ways[this.#at]!()
      if (tries > 1) return await this.#attempt(work, tries - 1)
      return error instanceof CliError && !limit.signal.aborted ? error.message : 'the managers do not answer'
    } finally {
      timer.cancel()
    }
  }
}

/** One request after the other, so that they share a connection: each new one starts a program on the host. */
async function readState(client: ApiClient, signal: AbortSignal): Promise<ClusterState> {
  const get = <T>(path: string, query = {}): Promise<T> => client.json<T>('GET', path, { query, signal })
  return {
    nodes: await get<NodeJson[]>('/nodes'),
    services: await get<ServiceJson[]>('/services', { status: 'true' }),
    tasks: await get<TaskJson[]>('/tasks'),
    volumes: await get<VolumeJson[]>('/swarmd/volumes'),
    rebalances: await get<RebalanceStatusJson[]>('/swarmd/rebalance'),
    problems: (await get<StatusJson>('/swarmd/status')).Problems,
    // last, so that a run learns as late as possible whether another one has taken over
    swarm: await get<SwarmJson>('/swarm'),
  }
}
