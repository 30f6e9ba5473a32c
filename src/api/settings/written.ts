// The labels and driver options that swarmd and swarmctl write themselves.

import { LEVELS } from '../feature-levels.ts'
import { ACCESS_LABEL_PREFIX } from '../rbac/remote-access.ts'
import {
  DATABASE_VOLUME_LABEL,
  FILLED_FROM_LABEL,
  GUARD_LABEL,
  IMAGE_VOLUME_LABEL,
  PROJECT_NODE_ID_LABEL,
  PROJECT_NODE_LABEL,
  PROJECT_PATH_LABEL,
  WRITTEN_BY_LABEL,
} from '../stacks/project-files.ts'
import { BY_HAND_LABEL, OUTLIVES_LABEL, SHARED_WITH_LABEL, VERSION_OF_LABEL } from '../stacks/stack-plan.ts'
import { ANY_TEXT } from './formats.ts'
import { rowMaker, type Scope, type Setting } from './setting.ts'

/** The label of a node that holds its ssh login. */
export const SSH_LABEL = 'io.swarmctl.ssh'
/** The name that `cluster create` has given a cluster. It is stored with this prefix, which is not that of settings. */
export const CLUSTER_NAME_LABEL = 'io.swarmctl-cluster.name'

const row = rowMaker([])

export const WRITTEN: readonly Setting[] = [
  row({
    label: `${ACCESS_LABEL_PREFIX}NAME`,
    pattern: /^io\.swarmctl-access\./,
    scopes: ['cluster'],
    help: 'a certificate that has remote access',
    format: ANY_TEXT,
    writer: 'swarmctl',
  }),
  ...(['secret', 'config'] as const).map((kind) =>
    row({
      label: VERSION_OF_LABEL,
      scopes: [kind],
      help: `the ${kind}’s name in the stack file, after a change of its contents has given it another name`,
      format: ANY_TEXT,
      role: 'deployer',
      writer: 'swarmctl',
    }),
  ),
  row({
    label: SHARED_WITH_LABEL,
    scopes: ['secret', 'config'],
    help: 'the other stacks that declare it with the same name and contents',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: OUTLIVES_LABEL,
    scopes: ['secret', 'config'],
    help: 'that it stays when its stack is pruned or removed, because a deployment has called it external',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: BY_HAND_LABEL,
    scopes: ['secret', 'config'],
    help: 'that `secret create` or `config create` has made it, although it has the label of a stack',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: FILLED_FROM_LABEL,
    scopes: ['volume'],
    help: 'the path of a project from which `up` has filled the volume',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: IMAGE_VOLUME_LABEL,
    scopes: ['volume'],
    help: 'the `VOLUME` of an image whose data the volume keeps',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: GUARD_LABEL,
    scopes: ['network'],
    help: 'the project whose network this one stands in for, as a guard against Docker Compose',
    format: ANY_TEXT,
    writer: 'swarmd',
  }),
  row({
    label: WRITTEN_BY_LABEL,
    scopes: ['volume'],
    help: 'the service whose changes to the mounted files of its project the volume keeps',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: DATABASE_VOLUME_LABEL,
    scopes: ['volume'],
    help: 'outside a project: the `VOLUME` of an image whose database the volume keeps',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: PROJECT_NODE_LABEL,
    scopes: ['service'],
    help: 'the node on which `up --node` keeps the service’s project',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: PROJECT_NODE_ID_LABEL,
    scopes: ['service'],
    help: 'the id of that node, if its name has meant another node for this project',
    format: ANY_TEXT,
    level: LEVELS.renamedNodes,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: PROJECT_PATH_LABEL,
    scopes: ['secret'],
    help: 'the mounted file or folder of a project that the secret holds',
    format: ANY_TEXT,
    role: 'deployer',
    writer: 'swarmctl',
  }),
  row({
    label: 'io.swarmctl.data.SERVICE',
    pattern: /^io\.swarmctl\.data\../s,
    scopes: ['node'],
    help: 'the node has data of this service, whose constraint names the label after an import or export',
    format: ANY_TEXT,
    writer: 'swarmctl',
  }),
  row({
    label: SSH_LABEL,
    scopes: ['node'],
    help: 'the ssh login with which the commands of `swarmctl cluster` reach the node',
    format: ANY_TEXT,
    writer: 'swarmctl',
  }),
  row({
    label: CLUSTER_NAME_LABEL,
    scopes: ['cluster'],
    help: 'the name that `cluster create` has given the cluster',
    format: ANY_TEXT,
    writer: 'swarmctl',
  }),
  row({
    label: 'io.swarmctl.managers',
    scopes: ['context'],
    help: 'the addresses of all managers',
    format: ANY_TEXT,
    writer: 'swarmctl',
  }),
  row({
    label: 'io.swarmctl.cluster',
    scopes: ['context'],
    help: 'the id of the cluster to which its ssh logins must lead',
    format: ANY_TEXT,
    writer: 'swarmctl',
  }),
  own('io.swarmctl.kept-from', ['volume'], 'the original name of a volume that holds replaced data'),
  own(
    'io.swarmctl.node',
    ['container', 'volume', 'network'],
    'the object’s node, in listings of the whole cluster; images have it too',
  ),
  own('io.swarmctl.networks', ['container'], 'how many networks the container needs before it may start'),
  own('io.swarmctl.log-options', ['container'], 'the container has log options that name no driver'),
  own('io.swarmctl.name-server', ['container'], 'the name server that swarmd has added to a plain container'),
  own('io.swarmctl.cluster-socket', ['container'], 'that a plain container has the cluster’s Docker socket'),
  own('io.swarmctl.ports', ['container', 'endpoint'], 'the container’s host-mode ports'),
  own('io.swarmctl.secret-variables', ['container'], 'which of the container’s variables hold secrets'),
  own('io.swarmctl.first-start-ms', ['container'], 'how long after its start the node runs its health check too'),
  own('io.swarmctl.own-ports', ['container'], 'the ports that it would expose without `io.swarmctl.expose`'),
  own('io.swarmctl.has-pre-stop', ['container'], 'that the container’s task has a `pre_stop` hook'),
  own('io.swarmctl.pre-start-node', ['container'], 'the node that runs this container as a `pre_start` step of a task'),
  own('io.swarmctl.network.id', ['network'], 'the cluster network that a network of the engine belongs to'),
  own('io.swarmctl.network.vni', ['network'], 'the network’s VXLAN id'),
  own('io.swarmctl.network.gateway', ['network'], 'whether containers have their default route on the network'),
  own('io.swarmctl.dns', ['endpoint'], 'the container’s own name servers'),
  own('io.swarmctl.copy-task', ['endpoint'], 'the task of a copy of a stack, which only its records can open'),
  own('io.swarmctl.others', ['endpoint'], 'which other kind of network the container is on'),
  own('io.swarmctl.replies', ['endpoint'], 'that swarmd routes the replies to the ingress network'),
  own('io.swarmctl.siblings', ['endpoint'], 'how many cluster networks the container joins when it starts'),
]

function own(label: string, scopes: readonly Scope[], help: string): Setting {
  return row({ label, scopes, help, format: ANY_TEXT, writer: 'swarmd' })
}
