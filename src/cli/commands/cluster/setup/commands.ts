// `swarmctl cluster create` and `cluster add` turn hosts into nodes.

import { nameProblem } from '../../../../api/rbac/remote-access.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../../../api/validation/defaults.ts'
import { SystemRandom } from '../../../../lib/random.ts'
import { countText } from '../../../../lib/text/count-text.ts'
import { VERSION } from '../../../../lib/version.ts'
import type { Command, Context } from '../../../command.ts'
import { ApiClient, restrictedRole } from '../../../docker/client.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, listType, switchType, textType, uintType } from '../../../line/flags.ts'
import { useContext } from '../../context-use.ts'
import type { HostFacts } from '../hosts/host-facts.ts'
import { daemonAddress, loginText, requireLogin } from '../hosts/login.ts'
import { choosePackages, packageFiles, packageFlag } from '../package/package-source.ts'
import { readContext, saveContext } from '../saved-context.ts'
import { addressPoolFlags, askedPool } from './address-pool.ts'
import { type FoundCluster, findCluster, inspectHosts, readCluster } from './inspect-hosts.ts'
import { type EncryptionPlan, inClearText } from './plan-encryption.ts'
import { type Goal, planSetup, type SetupPlan } from './plan-setup.ts'
import { SetupRun, stepText } from './setup-run.ts'
import { tryAddresses } from './try-addresses.ts'

const MAX_HOSTS = 100
const ROLES = ['worker', 'manager']

const commonFlags: readonly Flag[] = [
  {
    name: 'advertise-addr',
    type: listType,
    help: 'The device, subnet or address by which nodes reach each other; each host takes the first that it has',
    shownDefault: 'addresses that pass a test, private ones first',
  },
  { name: 'dry-run', type: switchType, help: 'Check the hosts and show the steps, but change nothing' },
  {
    name: 'docker-socket',
    type: switchType,
    help: 'Put swarmd at /var/run/docker.sock, so that docker on the hosts sees the cluster',
  },
  packageFlag,
]

async function create(context: Context, flags: Flags, [name = '', ...hosts]: readonly string[]): Promise<void> {
  const problem = name === 'default' ? '"default" is a reserved context name' : nameProblem('context', name)
  if (problem !== undefined)
    throw new CliError(`${problem}\nThe first argument names the cluster, and the hosts follow.`)
  const logins = loginsOf(hosts)
  const pattern = (text: string): string => text.replace(/\d+/g, '0')
  if (/\d/.test(name) && logins.some((login) => pattern(requireLogin(login).host) === pattern(name))) {
    throw new CliError(
      `"${name}" looks like a host, but the first argument names the cluster: put a name such as prod first`,
    )
  }
  const managers = flags.uint('managers')
  if (managers !== undefined && (managers < 1 || managers > logins.length)) {
    throw new CliError(`invalid --managers ${managers}: expected 1 to ${logins.length}, the number of hosts`)
  }
  await setUp(context, flags, { kind: 'create', name, managers, pool: askedPool(flags) }, logins, undefined)
}

async function add(context: Context, flags: Flags, hosts: readonly string[]): Promise<void> {
  const role = flags.maybe('role') ?? 'worker'
  if (role !== 'worker' && role !== 'manager')
    throw new CliError(`invalid --role "${role}": expected worker or manager`)
  const logins = loginsOf(hosts)
  const client = await context.client()
  if (await restrictedRole(client)) throw new CliError('only an admin may add nodes')
  await setUp(context, flags, { kind: 'add', role }, logins, {
    client,
    facts: await readCluster(context.clock, client),
  })
}

function loginsOf(hosts: readonly string[]): readonly string[] {
  if (hosts.length > MAX_HOSTS) {
    throw new CliError(`too many hosts: list at most ${MAX_HOSTS}, and the others with "swarmctl cluster add"`)
  }
  return hosts.map((host) => loginText(requireLogin(host)))
}

async function setUp(
  context: Context,
  flags: Flags,
  goal: Goal,
  logins: readonly string[],
  known: FoundCluster | undefined,
): Promise<void> {
  const { stdout, stderr, config, clock } = context
  const files = packageFiles(flags)
  const contextName = goal.kind === 'create' ? goal.name : context.contextName
  stdout.write(`Checking ${countText(logins.length, 'host')}\n`)
  const inspection = await inspectHosts(context, logins)
  const found = known ?? (await findCluster(clock, inspection, contextName))
  const cluster = typeof found === 'string' ? undefined : found
  const advertise = flags.list('advertise-addr')
  const dataPort = cluster?.facts.dataPort ?? DEFAULT_DATA_PATH_PORT
  const isTested = goal.kind === 'create' && inspection.failures.length === 0
  const plan = planSetup({
    goal,
    hosts: inspection.hosts,
    failures: [...inspection.failures, ...(typeof found === 'string' ? [found] : [])],
    cluster: cluster?.facts,
    context: readContext(config.directory, contextName),
    advertise,
    reach: isTested
      ? await tryAddresses({ ...inspection, dataPort, wanted: advertise, random: new SystemRandom() })
      : undefined,
    encrypt: flags.changed('encrypt') ? flags.on('encrypt') : undefined,
    takesSocket: flags.on('docker-socket'),
    files,
    version: VERSION,
  })
  if (plan.findings.length > 0) throw new CliError(`${plan.findings.join('\n')}\nNo host was changed.`)
  for (const warning of plan.warnings) stderr.write(`WARNING: ${warning}\n`)
  const installed = plan.steps.filter(({ kind }) => kind === 'install').map(({ host }) => host)
  if (flags.on('dry-run')) {
    if (files.length > 0) await choosePackages(context, flags, installed)
    return void stdout.write(context.pasteable(dryRunText(plan, contextName)))
  }
  const packageOf = await choosePackages(context, flags, installed)
  const { encryption } = plan
  const run = new SetupRun({
    context,
    contextName,
    shells: inspection.shells,
    packageOf,
    encryption,
    manager: cluster?.client,
  })
  await run.take(plan.steps).catch((error: unknown) => {
    throw error instanceof CliError ? new CliError(`${error.message}\nRun the command again to continue.`) : error
  })
  if (plan.contextLogins.length > 0) {
    await saveContext(config.directory, contextName, plan.contextLogins, await run.clusterId())
  }
  if (encryption.setting) await run.setEncryption(encryption.setting)
  stdout.write('Checking the network\n')
  const [problems, contextProblems] = await Promise.all([
    checkNetwork(context, run, encryption, inspection.hosts),
    goal.kind === 'create' ? switchContext(context, contextName, plan.contextLogins[0]!) : [],
  ])
  if (problems.length + contextProblems.length > 0) {
    throw new CliError(
      `${[...problems, ...contextProblems].join('\n')}\nAll hosts have joined. When this is repaired, run the command again to check it.`,
    )
  }
  const names = inspection.hosts.map(({ hostname }) => hostname).join(', ')
  stdout.write(goal.kind === 'create' ? `The cluster ${contextName} is ready: ${names}\n` : `Ready: ${names}\n`)
}

/** @returns what does not work */
async function checkNetwork(
  { stdout, stderr }: Context,
  run: SetupRun,
  { need }: EncryptionPlan,
  hosts: readonly HostFacts[],
): Promise<readonly string[]> {
  const problems = await run.check(hosts)
  if (problems.length > 0 && need === 'preferred') {
    await run.setEncryption('off')
    const inClear = await run.check(hosts)
    // If the network fails either way, the cause is not WireGuard. Otherwise the cluster goes on trying it, without the label.
    await run.setEncryption(inClear.length > 0 ? 'on' : undefined)
    if (inClear.length === 0)
      stderr.write(`WARNING: ${inClearText(`it does not pass through WireGuard (${problems[0]})`)}\n`)
    return inClear.length > 0 ? problems : []
  }
  if (problems.length > 0 && need === 'ended') {
    await run.setEncryption('on')
    return [...problems, 'The network does not work in clear, so the encryption is on again.']
  }
  if (problems.length > 0 || (need !== 'preferred' && need !== 'required')) return problems
  stdout.write('All traffic between the nodes is encrypted\n')
  if (run.withoutWireguard.length > 0)
    stderr.write(
      `WARNING: the kernel of ${run.withoutWireguard.toSorted().join(', ')} has no WireGuard, so wireguard-go encrypts there. It is several times slower, and a few hundred Mbit/s can take a whole processor\n`,
    )
  return []
}

function dryRunText({ steps, encryption, contextLogins }: SetupPlan, contextName: string): string {
  return [
    ...steps.flatMap((step) => stepText(step) ?? []),
    ...(contextLogins.length > 0 ? [`Save the context ${contextName} with ${contextLogins.join(', ')}`] : []),
    ...(encryption.setting ? [`Switch the encryption of all traffic between nodes ${encryption.setting}`] : []),
    'Check the network',
    'This was a dry run: nothing was changed.\n',
  ].join('\n')
}

/** Makes the context the current one of swarmctl, and tries it as the next command will use it. @returns what does not work */
async function switchContext(context: Context, name: string, login: string): Promise<readonly string[]> {
  const { clock } = context
  await useContext(context, name)
  const address = { host: daemonAddress(login), tls: undefined, contextName: name }
  try {
    await new ApiClient(address, { apiVersion: undefined, note: () => {}, clock }).version()
    return []
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return [
      `the context ${name} does not work: ${error.message}\n    If ssh shares connections, end the one from before the setup: ssh -O exit ${login}`,
    ]
  }
}

export const clusterCreate: Command = {
  name: 'create',
  usage: '[OPTIONS] NAME [USER@]HOST[:PORT]...',
  summary: 'Install swarmd on hosts, form a cluster of them, and save a context for it',
  examples: `  swarmctl cluster create prod root@n1 root@n2 root@n3
  swarmctl cluster create --dry-run --advertise-addr 10.0.0.0/24 prod n1 n2 n3`,
  flags: [
    ...commonFlags,
    ...addressPoolFlags,
    {
      name: 'encrypt',
      type: switchType,
      help: 'Encrypt all traffic between nodes, and fail if that does not work',
      shownDefault: 'a new cluster on public addresses does so if it can',
    },
    {
      name: 'managers',
      type: uintType,
      help: 'How many hosts become managers, beginning with the first',
      shownDefault: '3, or 1 with fewer hosts',
    },
  ],
  operands: { min: 2, max: undefined },
  run: create,
}

export const clusterAdd: Command = {
  name: 'add',
  usage: '[OPTIONS] [USER@]HOST[:PORT]...',
  summary: 'Install swarmd on hosts, and join them to the cluster',
  examples: '  swarmctl cluster add deploy@n4\n  swarmctl cluster add --role manager root@n5 root@n6',
  flags: [
    ...commonFlags,
    {
      name: 'role',
      type: textType,
      help: 'Role of the nodes ("worker", "manager")',
      shownDefault: '"worker"',
      complete: ROLES,
    },
  ],
  operands: { min: 1, max: undefined },
  run: add,
}
