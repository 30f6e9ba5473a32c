// Plans the guard that keeps Docker Compose from starting the project again on its nodes, and sets it before the first task.

import { isDeepStrictEqual } from 'node:util'
import type { NodeGuardJson } from '../../../api/projects/compose-guard.ts'
import type { ComposeGuard } from '../../../api/rbac/moved-in.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { Context } from '../../command.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { unlessTooOld } from '../../docker/feature-level.ts'
import { guardPath, noteMovedIn } from '../../docker/moved-in.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import type { ComposeNetworks } from './compose-networks.ts'
import { type ComposeContainer, placeText } from './installation.ts'
import type { PlannedProject } from './plan-project.ts'

export interface GuardPlan {
  readonly text: string
  readonly warnings: readonly string[]
  /** @throws {CliError} if a node cannot set the guard of a project that has no service yet */
  apply(): Promise<void>
}

const NAMED = 5

/** Changes nothing. */
export async function planGuard(context: Context, planned: PlannedProject): Promise<GuardPlan> {
  const { project, installation, composeNetworks, movedIn, current, flags, isAdmin } = planned
  const client = await context.client()
  const query = new URLSearchParams(composeNetworks.all.map((name): [string, string] => ['network', name]))
  const nodes =
    (isAdmin && !planned.copy) || movedIn.Guards?.length
      ? ((await unlessTooOld(client.json<readonly NodeGuardJson[]>('GET', `${guardPath(project.name)}?${query}`))) ??
        [])
      : []
  const isFirst = current.length === 0
  const shown = nodes.filter(({ Guard }) => Guard && (isFirst || !Guard.IsSet || flags.on('dry-run')))
  const unguarded = installation.containers.filter(
    ({ node }) => !nodes.some(({ Node, Guard }) => Guard && Node === node),
  )
  const places = someOf(shown.map(({ Node }) => printable(Node)).sort(), NAMED)
  return {
    text:
      shown.length > 0
        ? `Docker Compose keeps its containers on ${places}, but cannot start the project there until \`${PROGRAM} down\`\n\n`
        : '',
    warnings: [
      ...shown.flatMap((node) => gapWarning(node, composeNetworks)),
      ...(isFirst ? unguardedWarnings(unguarded) : []),
    ],
    apply: async () => {
      if (nodes.length > 0) await setGuard(context, planned, nodes)
      // Only now, because the guard may refuse the whole `up`.
      await keepStopped(context, installation.containers)
    },
  }
}

async function setGuard(context: Context, planned: PlannedProject, nodes: readonly NodeGuardJson[]): Promise<void> {
  const { project, composeNetworks, movedIn, current, isAdmin } = planned
  const client = await context.client()
  const Guards = nodes.map((node) => recorded(node, movedIn.Guards ?? [], composeNetworks))
  if (isAdmin && !isDeepStrictEqual(Guards, movedIn.Guards)) await noteMovedIn(client, project.name, { Guards })
  // Before a first task, the node must confirm that Compose has not started since the plan.
  const isFirst = current.length === 0
  if (!isFirst && nodes.every(({ Guard }) => Guard?.IsWhole)) return
  const results = await client.json<readonly NodeGuardJson[]>('POST', guardPath(project.name))
  for (const { Node, Error: problem } of results.filter(({ Guard }) => !Guard)) {
    const text = printable(
      `cannot set the guard against Docker Compose on ${Node}: ${problem ?? 'the node does not answer'}`,
    )
    if (isFirst && problem !== undefined) throw new CliError(`${text}. No service was deployed.`)
    context.stderr.write(`WARNING: ${text}. The next \`${PROGRAM} up\` tries again\n`)
  }
}

/** Mounts are never forgotten, because Compose's containers and volumes may be removed while their data is elsewhere. */
function recorded(
  { NodeID, Guard }: NodeGuardJson,
  before: readonly ComposeGuard[],
  { all }: ComposeNetworks,
): ComposeGuard {
  const known = before.find((one) => one.NodeID === NodeID)?.Mounts ?? []
  return {
    NodeID,
    Networks: all,
    Mounts: [...new Set([...known, ...(Guard?.Mounts ?? []), ...(Guard?.Volumes ?? [])])],
  }
}

function gapWarning({ Node, Guard }: NodeGuardJson, { byService }: ComposeNetworks): readonly string[] {
  const isShared = (name: string): boolean => Guard?.Shared.includes(name) === true
  const open = [...byService].flatMap(([service, networks]) => (networks.every(isShared) ? service : []))
  if (open.length === 0) return []
  return [
    printable(
      `WARNING: the guard against Docker Compose cannot hold for ${someOf(open.sort(), NAMED)} on ${Node}, for lack of a network that only this project uses. The old containers do not start, but \`docker compose up\` can start new ones, so disable the systemd units and cron jobs that run it. \`${PROGRAM} status\` reports a second writer as a critical problem`,
    ),
  ]
}

function unguardedWarnings(containers: readonly ComposeContainer[]): readonly string[] {
  const reasons = containers.map((one) =>
    one.node === ''
      ? `${placeText(one)}, which is no node`
      : `${placeText(one)} until that node and the cluster are upgraded, and an admin runs \`${PROGRAM} up\` again`,
  )
  return [...new Set(reasons)].map(
    (reason) =>
      `There is no guard against Docker Compose on ${reason}. Its containers must not run beside the cluster's tasks, so disable the systemd units and cron jobs that start them: systemctl disable UNIT (without --now, because stopping a unit may remove them)`,
  )
}

/** A reboot would start these containers: beside the tasks where there is no guard, and after `down`. */
async function keepStopped(context: Context, containers: readonly ComposeContainer[]): Promise<void> {
  const client = await context.client()
  for (const { id, name, node, startsWithEngine } of containers) {
    if (!startsWithEngine || node === '') continue
    const body = { RestartPolicy: { Name: 'unless-stopped' } }
    await client.text('POST', `/containers/${id}/update`, { headers: CLUSTER_VIEW, body })
    context.stdout.write(
      `Setting ${printable(name)} on ${printable(node)} to unless-stopped, so that no reboot starts it\n`,
    )
  }
}
