// Applies the settings of an import file to the swarm and its nodes, such as labels, roles and availability.

import type { NodeJson, SwarmJson } from '../../../../api/docker-json.ts'
import { withoutNewAccesses } from '../../../../api/remote-access.ts'
import type { NodeSpec, SwarmSpec } from '../../../../api/spec.ts'
import { diffSpecs } from '../../../../api/spec-diff.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import type { Context } from '../../../command.ts'
import type { ApiClient } from '../../../docker/client.ts'
import type { ShownAction } from '../../stack/plan-text.ts'
import { updateSwarm } from '../update-swarm.ts'
import type { SwarmFile } from './swarm-file.ts'

export interface SettingChange {
  readonly action: ShownAction
  apply(context: Context, client: ApiClient): Promise<void>
}

export function settingChanges(
  file: SwarmFile,
  swarm: SwarmJson,
  nodes: readonly NodeJson[],
): readonly SettingChange[] {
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
