// `swarm import --apply` creates the objects of an import file in a cluster, in the order of their dependencies. It
// first compares the file with the existing objects, so that a repeated import creates no duplicates.

import { withoutNewAccesses } from '../../../../api/rbac/remote-access.ts'
import type { InfoJson, NodeJson, SecretJson, ServiceJson, SwarmJson } from '../../../../api/responses/docker-json.ts'
import type { NodeSpec, SwarmSpec } from '../../../../api/spec.ts'
import { diffSpecs } from '../../../../api/specs/spec-diff.ts'
import { ANY_STACK, type PlannedAction, type StackPlan } from '../../../../api/stacks/stack-plan.ts'
import { cut, ValueError } from '../../../../lib/go-text/strconv.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import type { Context } from '../../../command.ts'
import { type ApiClient, DaemonError } from '../../../docker/client.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { Flags } from '../../../line/flags.ts'
import { PROGRAM } from '../../../line/program.ts'
import { readBytes } from '../../../line/text-file.ts'
import { confirm } from '../../../prompts.ts'
import { applyPlan, removeSurplus } from '../../stack/apply-plan.ts'
import { wantedStack } from '../../stack/desired-stack.ts'
import { makePlan } from '../../stack/make-plan.ts'
import { hasChanges, planText, type ShownAction } from '../../stack/plan-text.ts'
import { type Deployed, waitForServices } from '../../stack/wait.ts'
import { updateSwarm } from '../flags.ts'
import { besideIngress, type ListedNetwork } from './beside-ingress.ts'
import { type DataPlan, type DataTarget, planData } from './data-plan.ts'
import { notTaken } from './not-taken.ts'
import { only } from './only.ts'
import { ownVolumes, volumeRecords } from './read-swarm.ts'
import { openSecrets, readPassphrase } from './sealed-secrets.ts'
import { readSwarmFile, type SwarmFile, type SwarmSettings } from './swarm-file.ts'
import { wantedOf } from './wanted.ts'

export async function applyImport(context: Context, flags: Flags, path: string): Promise<void> {
  const whole = readSwarmFile(path)
  const given = givenSecrets(only(whole, flags.list('only')), flags.list('secret'))
  const client = await context.client()
  const nodeId = await requireManager(client)
  // The whole file counts here, so that no network takes the subnet of one that a later `--only` creates.
  const moved = besideIngress(whole, await client.json<readonly ListedNetwork[]>('GET', '/networks'))
  const file = only(moved.file, flags.list('only'))
  const contents = await contentsOf(context, client, flags, file, given)
  const swarm = await client.json<SwarmJson & SwarmSettings>('GET', '/swarm')
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes')
  const services = await client.json<readonly ServiceJson[]>('GET', '/services')
  const target: DataTarget = {
    records: await volumeRecords(client),
    services: new Map(services.map(({ Spec }) => [Spec.Name ?? '', Spec])),
    hosts: new Set(nodes.map(({ Description }) => Description?.Hostname ?? '')),
    clusterLabels: swarm.Spec.Labels ?? {},
    own: {
      host: nodes.find(({ ID }) => ID === nodeId)?.Description?.Hostname ?? '',
      volumes: await ownVolumes(client),
    },
  }
  const data = planData(file, target)
  const desired = wantedOf(data.file, contents)
  const plan = await makePlan(client, ANY_STACK, wantedStack(desired))
  const settings = settingChanges(data.file, swarm, nodes)

  const shown = { ...plan, Actions: [...settings.map(({ action }) => action), ...plan.Actions] }
  context.stdout.write(planText(shown, context.pasteable, path))
  const known = new Set(target.services.keys())
  writeList(context, 'Not taken over, or otherwise here', [
    ...notTaken(file, { swarm, nodes, services: known }),
    ...[...file.networks.keys()].flatMap((name) => moved.notes.get(name) ?? []),
  ])
  writeList(context, 'Services with data', data.notes)
  // The warnings go to stdout, where the confirmation prompt follows. With --yes they go to stderr, because nobody may be reading stdout.
  const warned = flags.on('yes') ? context.stderr : context.stdout
  for (const text of data.warnings) warned.write(context.pasteable(`Warning: ${text}\n`))
  if (!hasChanges(shown)) return await waitForImported(context, flags, data, [], services)
  if (!flags.on('yes') && !(await confirm(context, '\nMake these changes? [y/N] '))) {
    throw new CliError('Nothing was changed.')
  }

  for (const body of data.claims) await client.text('POST', '/swarmd/volume-claims', { body })
  for (const setting of settings) await setting.apply(context, client)
  const deployed = await applyPlan(context, client, desired, withoutEqualServices(plan), {
    sendAuth: flags.on('with-registry-auth'),
    warnings: new Map(),
  })
  for (const [name, what] of data.waiting)
    context.stdout.write(context.pasteable(`Service ${name} waits for ${what}\n`))
  await waitForImported(context, flags, data, deployed, services)
  await removeSurplus(context, client, plan)
}

/** Waits for unchanged services too, because an interrupted import may have created them. */
async function waitForImported(
  context: Context,
  flags: Flags,
  { file, waiting }: DataPlan,
  deployed: readonly Deployed[],
  existing: readonly ServiceJson[],
): Promise<void> {
  if (flags.on('detach')) return
  const unchanged = existing
    .map(({ ID, Spec }): Deployed => ({ id: ID, name: Spec.Name ?? '', before: Spec }))
    .filter(({ id, name }) => file.services.has(name) && !deployed.some((one) => one.id === id))
  const starting = [...deployed, ...unchanged].filter(({ name }) => !waiting.has(name))
  const timeoutMs = (flags.duration('timeout') ?? 0) / 1e6
  await waitForServices(context, ANY_STACK, starting, { quiet: flags.on('quiet'), timeoutMs })
}

function writeList(context: Context, title: string, lines: readonly string[]): void {
  if (lines.length > 0)
    context.stdout.write(context.pasteable(`\n${title}:\n${lines.map((line) => `  ${line}\n`).join('')}`))
}

/** Leaves out services that would not change, which saves a request for each of them. */
function withoutEqualServices(plan: StackPlan): StackPlan {
  const isEqual = ({ Kind, Action }: PlannedAction) => Kind === 'service' && Action === 'none'
  return { ...plan, Actions: plan.Actions.filter((action) => !isEqual(action)) }
}

/** @returns the id of the daemon's node */
async function requireManager(client: ApiClient): Promise<string | undefined> {
  const { Swarm } = await client.json<InfoJson>('GET', '/info')
  if (Swarm?.ControlAvailable) return Swarm.NodeID
  throw new DaemonError(
    Swarm?.LocalNodeState === 'active'
      ? 'this node is a worker: apply the file on a manager'
      : `this node is in no cluster yet: begin one with "${PROGRAM} swarm init", then apply the file`,
    503,
  )
}

/** Reads the files of `--secret NAME=FILE`. Returns their contents in base64, by name of the secret. */
function givenSecrets(file: SwarmFile, texts: readonly string[]): ReadonlyMap<string, string> {
  return new Map(
    texts.map((text) => {
      const { before: name, after: path } = cut(text, '=')
      if (!file.secrets.has(name)) throw new CliError(`--secret: the file has no secret ${name}`)
      try {
        return [name, readBytes(path).toString('base64')]
      } catch (error) {
        if (error instanceof ValueError) throw new CliError(`secret ${name}: ${error.message}`)
        throw error
      }
    }),
  )
}

/**
 * Returns the contents of the secrets from --secret and from the encrypted section of the file.
 * @throws {CliError} if a secret is in neither of them and does not exist in the cluster
 */
async function contentsOf(
  context: Context,
  client: ApiClient,
  flags: Flags,
  file: SwarmFile,
  given: ReadonlyMap<string, string>,
): Promise<ReadonlyMap<string, string>> {
  const needed = [...file.secrets].filter(([name, { Driver }]) => !Driver && !given.has(name)).map(([name]) => name)
  if (needed.length === 0) return given
  const passphrase = file.sealed === '' ? '' : await readPassphrase(context, flags, false)
  const contents = new Map([...(await openSecrets(file.sealed, passphrase)), ...given])
  const lacking = needed.filter((name) => !contents.has(name))
  if (lacking.length === 0) return contents
  const there = await client.json<readonly SecretJson[]>('GET', '/secrets')
  const missing = lacking.filter((name) => !there.some(({ Spec }) => Spec.Name === name))
  if (missing.length === 0) return contents
  throw new CliError(
    `the file lacks the contents of ${missing.length === 1 ? 'a secret' : 'secrets'}. Give each as a file:\n${missing.map((name) => `  --secret ${name}=FILE\n`).join('')}Nothing was changed.`,
  )
}

export interface SettingChange {
  readonly action: ShownAction
  apply(context: Context, client: ApiClient): Promise<void>
}

/** Applies the settings of an import file to the swarm and its nodes, such as labels, roles and availability. */
function settingChanges(file: SwarmFile, swarm: SwarmJson, nodes: readonly NodeJson[]): readonly SettingChange[] {
  return [...swarmChange(file.swarm.Spec, swarm), ...nodes.toSorted(byHost).flatMap((node) => nodeChange(file, node))]
}

const byHost = (a: NodeJson, b: NodeJson) => compareText(hostOf(a), hostOf(b))
const hostOf = ({ Description }: NodeJson) => Description?.Hostname ?? ''

function swarmChange(wanted: SwarmSpec | undefined, swarm: SwarmJson): readonly SettingChange[] {
  if (!wanted) return []
  const Changes = diffSpecs(swarm.Spec, withSettings(swarm.Spec, wanted))
  if (Changes.length === 0) return []
  return [
    {
      action: { Kind: 'swarm', Name: swarm.Spec.Name ?? 'default', Action: 'update', Changes },
      apply: async (context, client) => {
        context.stdout.write('Updating the settings of the swarm\n')
        await updateSwarm(client, ({ Spec }) => withSettings(Spec, wanted))
      },
    },
  ]
}

/** Applies the settings of `wanted`, except the cluster's name, its users' access, keys, certificates and the timing of elections. */
function withSettings(spec: SwarmSpec, wanted: SwarmSpec): SwarmSpec {
  const { Raft, CAConfig } = wanted
  return {
    ...spec,
    Labels: withoutNewAccesses({ ...spec.Labels, ...wanted.Labels }, spec.Labels),
    Orchestration: { ...spec.Orchestration, ...wanted.Orchestration },
    Dispatcher: { ...spec.Dispatcher, ...wanted.Dispatcher },
    Raft: {
      ...spec.Raft,
      ...(Raft?.SnapshotInterval === undefined ? {} : { SnapshotInterval: Raft.SnapshotInterval }),
      ...(Raft?.KeepOldSnapshots === undefined ? {} : { KeepOldSnapshots: Raft.KeepOldSnapshots }),
    },
    CAConfig: {
      ...spec.CAConfig,
      ...(CAConfig?.NodeCertExpiry === undefined ? {} : { NodeCertExpiry: CAConfig.NodeCertExpiry }),
    },
    TaskDefaults: { ...spec.TaskDefaults, ...wanted.TaskDefaults },
  }
}

function nodeChange({ nodes }: SwarmFile, node: NodeJson): readonly SettingChange[] {
  const host = hostOf(node)
  const wanted = nodes.get(host)
  if (!wanted) return []
  const Changes = diffSpecs(node.Spec, withNodeSettings(node.Spec, wanted))
  if (Changes.length === 0) return []
  return [
    {
      action: { Kind: 'node', Name: host, Action: 'update', Changes },
      apply: async (context, client) => {
        context.stdout.write(`Updating node ${host}\n`)
        const { Spec, Version } = await client.json<NodeJson>('GET', `/nodes/${node.ID}`)
        await client.text('POST', `/nodes/${node.ID}/update`, {
          query: { version: String(Version?.Index ?? 0) },
          body: withNodeSettings(Spec, wanted),
        })
      },
    },
  ]
}

/** Applies the file's settings to a node's spec. A manager is never demoted, because the cluster might lose its only manager. */
function withNodeSettings(spec: NodeSpec, { Labels, Availability, Role }: NodeSpec): NodeSpec {
  return {
    ...spec,
    Labels: { ...spec.Labels, ...Labels },
    ...(Availability === undefined ? {} : { Availability }),
    ...(Role === 'manager' ? { Role } : {}),
  }
}
