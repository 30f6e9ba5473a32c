// Logs in to the listed hosts and reads their state and the cluster's. It changes nothing.

import { lookup } from 'node:dns/promises'
import type { InfoJson, NodeJson } from '../../../../api/responses/docker-json.ts'
import { CLUSTER } from '../../../../api/settings/cluster.ts'
import { CLUSTER_NAME_LABEL } from '../../../../api/settings/written.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { type Clock, parseTime } from '../../../../lib/time/clock.ts'
import type { Context } from '../../../command.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { featureLevel } from '../../../docker/feature-level.ts'
import { sshSetting } from '../../../docker/ssh-command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type HostFacts, readFacts } from '../hosts/host-facts.ts'
import { HostError, type HostShell, keepHostError } from '../hosts/host-shell.ts'
import { inParallel } from '../hosts/in-parallel.ts'
import { requireLogin } from '../hosts/login.ts'
import { ShellOpener } from '../hosts/open-shells.ts'
import { persist } from '../persist.ts'
import type { ClusterFacts } from './plan-setup.ts'

export interface Inspection {
  readonly hosts: readonly HostFacts[]
  /** by login */
  readonly shells: ReadonlyMap<string, HostShell>
  readonly failures: readonly string[]
}

export interface FoundCluster {
  readonly client: ApiClient
  readonly facts: ClusterFacts
}

const SETTLE_MS = 60_000

export async function inspectHosts(context: Context, logins: readonly string[]): Promise<Inspection> {
  const opener = new ShellOpener(context)
  const read = async (login: string): Promise<{ readonly shell: HostShell; readonly facts: HostFacts }> => {
    const shell = await opener.open(login)
    const facts = await settledFacts(shell, context.clock)
    return { shell, facts: { ...facts, outerAddress: await outerAddressOf(facts) } }
  }
  const answers = await inParallel(logins, (login) => read(login).catch(keepHostError))
  const reached = answers.flatMap((answer) => (answer instanceof HostError ? [] : [answer]))
  return {
    hosts: reached.map(({ facts }) => facts),
    shells: new Map(reached.map(({ shell }) => [shell.login, shell])),
    failures: answers.flatMap((answer) => (answer instanceof HostError ? [answer.message] : [])),
  }
}

async function outerAddressOf({ login, addresses }: HostFacts): Promise<string | undefined> {
  const name = sshSetting(requireLogin(login), 'hostname')
  // A name that only a jump host knows has no address here.
  const found = name === '' ? [] : await lookup(name, { all: true }).catch(() => [])
  const isOwn = found.some(({ address }) => addresses.some((own) => own.address === address))
  const [first] = found.toSorted((a, b) => a.family - b.family)
  return !first || isOwn || /^(?:127\.|::1$)/.test(first.address) ? undefined : first.address
}

/** Waits for an installation or a join that a killed run has begun. */
async function settledFacts(shell: HostShell, clock: Clock): Promise<HostFacts> {
  const settled = await poll(clock, { everyMs: 1_000, withinMs: SETTLE_MS }, async () => {
    const facts = await readFacts(shell, clock)
    return facts.membership.kind !== 'joining' && !facts.isInstalling && facts
  })
  return settled ?? readFacts(shell, clock)
}

/**
 * Finds the cluster that a listed host manages. One with this name is preferred.
 * @returns a text for the user if there are managers, but none answers
 */
export async function findCluster(
  clock: Clock,
  { hosts, shells }: Inspection,
  name: string,
): Promise<FoundCluster | string | undefined> {
  let other: FoundCluster | undefined
  let failure: string | undefined
  for (const { login } of hosts.filter(({ membership }) => membership.kind === 'manager')) {
    const client = shells.get(login)!.client()
    try {
      const facts = await persist(clock, () => readCluster(clock, client))
      if (facts.name === name) return { client, facts }
      other ??= { client, facts }
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      failure ??= `${login}: it manages a cluster that does not answer: ${error.message}`
    }
  }
  return failure ?? other
}

export async function readCluster(clock: Clock, client: ApiClient): Promise<ClusterFacts> {
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes')
  const level = await featureLevel(client)
  const askedMs = clock.wallMs()
  const { Swarm, SystemTime } = await client.json<InfoJson & { readonly SystemTime: string }>('GET', '/info')
  const timeMs = parseTime(SystemTime)
  return {
    name: Swarm?.Cluster?.Spec.Labels?.[CLUSTER_NAME_LABEL],
    encryption: Swarm?.Cluster?.Spec.Labels?.[CLUSTER.encryption.label],
    level,
    nodes,
    dataPort: Swarm?.Cluster?.DataPathPort || undefined,
    pool: { DefaultAddrPool: Swarm?.Cluster?.DefaultAddrPool, SubnetSize: Swarm?.Cluster?.SubnetSize },
    clockAheadMs: { least: timeMs - clock.wallMs(), most: timeMs - askedMs },
  }
}
