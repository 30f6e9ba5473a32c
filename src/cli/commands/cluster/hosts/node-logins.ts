// Finds the ssh login of each node. The cluster remembers it in a label of the node, so that every admin finds it.

import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { SSH_LABEL } from '../../../../api/settings/written.ts'
import type { NodeSpec } from '../../../../api/spec.ts'
import { referenceAmong } from '../../../../api/volumes/references.ts'
import { printValue } from '../../../../lib/go-text/template/value.ts'
import type { Context } from '../../../command.ts'
import { resolveAddress } from '../../../docker/address.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, listType } from '../../../line/flags.ts'
import { HostError, type HostShell, keepHostError } from './host-shell.ts'
import { inParallel } from './in-parallel.ts'
import { loginOfAddress, loginText, parseLogin, requireLogin } from './login.ts'
import { ShellOpener } from './open-shells.ts'

export const sshFlag: Flag = {
  name: 'ssh',
  type: listType,
  help: 'The ssh login of a node, as NODE=[USER@]HOST[:PORT]',
  shownDefault: "the one that the cluster remembers, then the node's name and address",
}

/** Prints the node id of a host; `-` if the host has no cluster's state, and nothing if that is damaged. swarmd may be stopped or locked. */
const NODE_ID = `[ -f /var/lib/swarmd/swarm/membership.json ] || { echo -; exit 0; }
sed -n 's/.*"nodeId": *"\\([^"]*\\)".*/\\1/p' /var/lib/swarmd/swarm/identity.json 2>/dev/null || :`

export function nodeName(node: NodeJson): string {
  return node.Description?.Hostname || node.ID
}

/** The name that selects the node in a command. */
export function nodeReference(node: NodeJson, nodes: readonly NodeJson[]): string {
  const named = (one: NodeJson): { ID: string; Name: string } => ({ ID: one.ID, Name: nodeName(one) })
  return referenceAmong(named(node), nodes.map(named))
}

/**
 * Logs in to each node, and makes sure that the machine is that node.
 * @param known the nodes that --ssh may name
 * @returns by node id, the shell or the reason why there is none
 * @throws {CliError} if --ssh is invalid
 */
export async function openNodes(
  context: Context,
  flags: Flags,
  nodes: readonly NodeJson[],
  opener: ShellOpener = new ShellOpener(context),
  known: readonly NodeJson[] = nodes,
): Promise<ReadonlyMap<string, HostShell | HostError>> {
  const given = givenLogins(flags, known)
  const { host } = resolveAddress(context.globals, context.environment, context.config)
  const contextUser = loginOfAddress(host)?.user ?? ''
  const opened = await inParallel(nodes, async (node) => {
    const named = given.get(node.ID)
    const logins = named === undefined ? likelyLogins(node, contextUser) : [named]
    return [node.ID, await openNode(opener, node, logins)] as const
  })
  return new Map(opened)
}

/** The remembered login comes first. It may be an alias that only its author has, so the node's name and address follow. */
export function likelyLogins(node: NodeJson, contextUser: string): readonly string[] {
  const remembered = parseLogin(node.Spec.Labels?.[SSH_LABEL] ?? '')
  const guesses = [node.Description?.Hostname, node.Status?.Addr].flatMap((text = '') => {
    const { host } = parseLogin(text) ?? {}
    return host === undefined ? [] : [{ user: remembered?.user || contextUser, host, port: remembered?.port ?? '' }]
  })
  return [...new Set([...(remembered ? [remembered] : []), ...guesses].map(loginText))]
}

/** Whether the login, with whatever user, is one by which the node is known. */
export function leadsTo(login: string, node: NodeJson, ...known: readonly string[]): boolean {
  const placeOf = (text: string): string => JSON.stringify({ ...parseLogin(text), user: '' })
  return [...likelyLogins(node, ''), ...known].some((other) => placeOf(other) === placeOf(login))
}

export function rememberLogin(client: ApiClient, nodeId: string, login: string): Promise<void> {
  return changeNode(client, nodeId, (spec) => ({ ...spec, Labels: { ...spec.Labels, [SSH_LABEL]: login } }))
}

/** Sends no change if `change` returns an equal spec. */
export async function changeNode(
  client: ApiClient,
  nodeId: string,
  change: (spec: NodeSpec) => NodeSpec,
): Promise<void> {
  const node = await client.json<NodeJson>('GET', `/nodes/${nodeId}`)
  const body = change(node.Spec)
  if (JSON.stringify(body) === JSON.stringify(node.Spec)) return
  await client.text('POST', `/nodes/${nodeId}/update`, {
    query: { version: printValue(node.Version?.Index ?? 0) },
    body,
  })
}

function givenLogins(flags: Flags, nodes: readonly NodeJson[]): ReadonlyMap<string, string> {
  return new Map(
    flags.list(sshFlag.name).map((text) => {
      const [, name, login = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? []
      const node = nodes.find((one) => one.ID === name || nodeName(one) === name)
      if (node) return [node.ID, loginText(requireLogin(login))]
      const names = nodes.map(nodeName).join(', ')
      throw new CliError(`invalid --ssh ${JSON.stringify(text)}: expected NODE=LOGIN, where NODE is one of ${names}`)
    }),
  )
}

async function openNode(
  opener: ShellOpener,
  node: NodeJson,
  logins: readonly string[],
): Promise<HostShell | HostError> {
  const failures: HostError[] = []
  for (const login of logins) {
    const shell = await openChecked(opener, node, login).catch(keepHostError)
    if (!(shell instanceof HostError)) return shell
    failures.push(shell)
  }
  const name = nodeName(node)
  const { kind = 'unreachable' } = failures.find((failure) => failure.kind !== 'unreachable') ?? {}
  const tried = failures.map(({ message }) => `\n  ${message}`).join('')
  return new HostError(kind, `node ${name}`, `no ssh login leads to it; name one with --ssh ${name}=USER@HOST${tried}`)
}

async function openChecked(opener: ShellOpener, node: NodeJson, login: string): Promise<HostShell> {
  const shell = await opener.open(login)
  const nodeId = (await shell.run(NODE_ID)).trim()
  if (nodeId === node.ID) return shell
  if (nodeId === '') throw new HostError('failed', login, 'its identity is damaged: see "swarmctl info" on it')
  throw new HostError('other-machine', login, nodeId === '-' ? 'this machine is in no cluster' : 'this is another node')
}
