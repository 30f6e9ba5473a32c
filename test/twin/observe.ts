// Builds the same containers on Docker's Swarm or on ours, and collects what they see and what the API says about them. Addresses and ids
// are replaced by what they stand for, so that equal behaviour gives equal texts.

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { callApi } from '../../lab/engine-api.ts'
import { firstOutput } from '../../lab/first-output.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import type { Cluster } from '../e2e/support/cluster.ts'
import { insideOf } from '../e2e/support/inside.ts'
import type { ProbeOrder } from './probe.ts'

/** Texts by `SUBJECT: FACT`. */
export type Facts = Readonly<Record<string, string>>

/** The name server for names outside the cluster is on the lab's client. The engine's daemon.json or the host must name all three. */
export const UPSTREAM = { search: 'corp.test', option: 'attempts:3' } as const

const PREFIX = 'twin-'
const WAIT_MS = 180_000
const HOST_PORT = 9323
const PROBE = `type=bind,readonly,source=${join(import.meta.dirname, 'probe.js')},target=/probe.mjs`

interface Subject {
  /** of `service create`, or of `create` for a plain container */
  readonly flags: string
  /** For a plain container: the flags of `network connect`, before or after its start. */
  readonly plain?: { readonly before?: string; readonly after?: string; readonly isRestarted?: boolean }
}

export const SUBJECTS = {
  task: { flags: '--network twin-front --secret twin-secret' },
  'task-two-networks-and-port': {
    flags: '--network twin-front --network twin-back -p 7611:80 --hostname two.example --host extra:192.0.2.9',
  },
  'task-host-port': {
    flags: '--network twin-front -p mode=host,published=7612,target=80 --dns-search own.test --dns-option timeout:9',
  },
  'task-named-link': { flags: '--network name=twin-front,driver-opt=com.docker.network.endpoint.ifname=lan' },
  'task-only-port': { flags: '-p 7613:80' },
  'task-internal': { flags: '--network twin-closed --read-only' },
  plain: { flags: '--network twin-front --link twin-far:buddy', plain: {} },
  'plain-port': { flags: '--network twin-front -p 7614:80', plain: {} },
  'plain-two-networks': { flags: '--network twin-front', plain: { after: 'twin-back' } },
  'plain-bridge-first': { flags: '--network twin-local --link store:buddy', plain: { before: 'twin-front' } },
  'plain-overlay-first': { flags: '--network twin-front', plain: { after: 'twin-local' } },
  'plain-connected': { flags: '', plain: { after: '--link twin-far:buddy twin-front' } },
  'plain-restarted': { flags: '--network twin-local', plain: { after: 'twin-front', isRestarted: true } },
} as const satisfies Readonly<Record<string, Subject>>

export type SubjectName = keyof typeof SUBJECTS

interface Inspected {
  readonly Id: string
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, { readonly IPAddress: string }>> }
}

export interface Twin {
  readonly cluster: Cluster
  /** runs the subjects */
  readonly here: LabHost
  /** runs the service and a plain container that they look for */
  readonly there: LabHost
}

/** Removes everything that it has created. */
export async function observe(twin: Twin, subjects: readonly SubjectName[]): Promise<Facts> {
  const { cluster, here } = twin
  const { lab } = cluster
  const listener = `require('net').createServer().listen(${HOST_PORT}, () => console.log()); process.stdin.on('end', process.exit).resume()`
  const nameServer = join(import.meta.dirname, '../e2e/support/name-server.js')
  const servers: ChildProcess[] = []
  try {
    for (const [program = '', ...args] of [
      lab.clientArgv([process.execPath, nameServer, lab.clientAddress, '192.0.2.1']),
      here.execArgv([process.execPath, '-e', listener]),
    ]) {
      const server = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
      servers.push(server)
      await firstOutput(server, server.stdout)
    }
    const world = await buildWorld(twin)
    const facts: Record<string, string> = {}
    for (const name of subjects) {
      for (const [fact, text] of Object.entries(await observeSubject(twin, world, name)))
        facts[`${name}: ${fact}`] = text
    }
    return facts
  } finally {
    for (const server of servers) server.stdin?.end()
    await removeWorld(twin)
  }
}

interface World {
  readonly order: ProbeOrder
  /** What addresses and ids stand for. */
  readonly words: Readonly<Record<string, string>>
}

const docker = async ({ cluster }: Twin, host: LabHost, line: string): Promise<string> =>
  (await cluster.docker(host, ...line.split(' ').filter(Boolean))).trim()

const inspect = ({ cluster }: Twin, host: LabHost, id: string): Promise<Inspected> =>
  cluster.api(host, 'GET', `/containers/${id}/json`)

async function runService(twin: Twin, host: LabHost, name: string, rest: string) {
  const { cluster } = twin
  const create = `service create -d --no-resolve-image --constraint node.hostname==${host.name}`
  const serviceId = await docker(twin, cluster.manager(), `${create} --name ${name} ${rest}`)
  const task = await cluster.waitFor(`${name} runs`, async () => (await insideOf(cluster, name))[0], WAIT_MS)
  return { ...task, serviceId }
}

async function buildWorld(twin: Twin): Promise<World> {
  const { cluster, here, there } = twin
  const manager = cluster.manager()
  for (const [at, name] of ['front', 'back', 'closed'].entries()) {
    const network = { Name: PREFIX + name, Driver: 'overlay', Attachable: true, Internal: name === 'closed' }
    await cluster.api(manager, 'POST', '/networks/create', {
      ...network,
      IPAM: { Config: [{ Subnet: `10.61.${at + 1}.0/24` }] },
    })
  }
  await cluster.api(manager, 'POST', '/secrets/create', { Name: 'twin-secret', Data: 'eA==' })
  await docker(twin, here, 'network create --subnet 10.61.9.0/24 twin-local')
  const web = await runService(twin, there, 'twin-web', '--network name=twin-front,alias=shop.test hello:1')
  const far = await docker(
    twin,
    there,
    'create --name twin-far-before --network twin-front --network-alias kit busybox',
  )
  const sibling = await docker(
    twin,
    here,
    'run -d --name twin-sibling-before --network twin-local --network-alias store busybox',
  )
  // Engine 28 cannot rename a container that runs on an overlay.
  await docker(twin, there, 'rename twin-far-before twin-far')
  await docker(twin, there, 'start twin-far')
  await docker(twin, here, 'rename twin-sibling-before twin-sibling')
  const addressOf = async (host: LabHost, id: string) =>
    Object.values((await inspect(twin, host, id)).NetworkSettings.Networks)[0]?.IPAddress ?? ''
  const [task, farAddress, siblingAddress] = [
    await addressOf(there, web.containerId),
    await addressOf(there, far),
    await addressOf(here, sibling),
  ]
  const service = await cluster.api<{ Endpoint: { VirtualIPs: { Addr: string }[] } }>(
    manager,
    'GET',
    '/services/twin-web',
  )
  const virtual = service.Endpoint.VirtualIPs[0]?.Addr.split('/')[0] ?? ''
  const words = {
    [virtual]: 'WEB',
    [task]: 'WEB-TASK',
    [farAddress]: 'FAR',
    [siblingAddress]: 'SIBLING',
    [web.taskId]: 'WEB-TASK-ID',
    [web.containerId.slice(0, 12)]: 'WEB-SHORT-ID',
    [far.slice(0, 12)]: 'FAR-SHORT-ID',
    [sibling.slice(0, 12)]: 'SIBLING-SHORT-ID',
  }
  const names = [
    ...['twin-web', 'TWIN-Web', 'twin-web.twin-front', 'tasks.twin-web', '1.twin-web', 'all.tasks.twin-web'],
    ...[
      'twin-far',
      'twin-far-before',
      'kit',
      'buddy',
      'twin-sibling',
      'twin-sibling-before',
      'store',
      'store.twin-local',
    ],
    ...[
      `twin-web.1.${web.taskId}`,
      web.containerId.slice(0, 12),
      far.slice(0, 12),
      sibling.slice(0, 12),
      'www.test',
      'none.example',
    ],
  ]
  const questions = [
    ...names.map((name) => ['A', name] as const),
    ...['A', 'AAAA', 'MX', 'SOA', 'NS', 'TXT', 'CAA', 'SRV', 'CNAME', 'ANY', 'TTL'].map(
      (type) => [type, 'shop.test'] as const,
    ),
    ...['twin-web', 'store', 'www.test'].map((name) => ['TCP', name] as const),
    ...['twin-web', 'intranet'].map((name) => ['lookup', name] as const),
  ]
  const reverse = [virtual, task, farAddress, siblingAddress].map(
    (address) => [`PTR ${address}`, ['PTR', `${address.split('.').toReversed().join('.')}.in-addr.arpa`]] as const,
  )
  const targets = {
    'reaches a task': ['tasks.twin-web', 8080],
    'reaches its host by the gateway': ['gateway', HOST_PORT],
    'reaches its host by its address': [here.address, HOST_PORT],
    'reaches the outside': [cluster.lab.clientAddress, 53],
  } as const
  return {
    words,
    order: {
      targets,
      questions: Object.fromEntries([...questions.map((one) => [one.join(' '), one] as const), ...reverse]),
    },
  }
}

async function runPlain(twin: Twin, name: string, { flags, plain = {} }: Subject): Promise<string> {
  const { here } = twin
  const id = await docker(twin, here, `create --name ${name} --mount ${PROBE} ${flags} hello:1 pause`)
  if (plain.before) await docker(twin, here, `network connect ${plain.before} ${id}`)
  await docker(twin, here, `start ${id}`)
  if (plain.after) await docker(twin, here, `network connect ${plain.after} ${id}`)
  if (plain.isRestarted) await docker(twin, here, `restart ${id}`)
  return id
}

async function observeSubject(twin: Twin, world: World, name: SubjectName): Promise<Facts> {
  const { cluster, here } = twin
  const subject: Subject = SUBJECTS[name]
  const since = Math.floor(Date.now() / 1000)
  const task = subject.plain
    ? undefined
    : await runService(twin, here, PREFIX + name, `--mount ${PROBE} ${subject.flags} hello:1 pause`)
  const id = task?.containerId ?? (await runPlain(twin, PREFIX + name, subject))
  const inspected = await inspect(twin, here, id)
  const networks = Object.entries(inspected.NetworkSettings.Networks)
  const words = {
    ...world.words,
    ...Object.fromEntries(networks.map(([network, { IPAddress }]) => [IPAddress, `OWN@${network}`])),
    [id.slice(0, 12)]: 'OWN-SHORT-ID',
  }
  const events = await eventsOf(twin, id, since)
  // Docker spreads names by gossip, some time after a node has joined the network. A changed resolv.conf of the host takes time too.
  const heard = `nslookup -type=a kit. && nslookup -type=a twin-web. && nslookup -type=a www.test. && ! nslookup -type=a twin-far-before.`
  const hasHeard = async () => (await cluster.tryDocker(here, ['exec', id, 'sh', '-c', heard])).code === 0
  if ('twin-front' in inspected.NetworkSettings.Networks)
    await cluster.waitFor(`${name} resolves names`, hasHeard, WAIT_MS)
  const seen = await cluster.docker(here, 'exec', id, 'node', '/probe.mjs', JSON.stringify(world.order))
  return spelled({ ...(JSON.parse(seen) as Facts), events, ...leavesOf(inspected, 'inspect ') }, words)
}

/** The events of a container and of its networks. They are sorted, since the engine joins networks in any order. */
async function eventsOf({ cluster, here }: Twin, id: string, since: number): Promise<string> {
  const { body } = await callApi(cluster.socket(here), { path: `/events?since=${since}&until=${Date.now() / 1000}` })
  const events = body
    .split('\n')
    .filter((line) => line.includes(id))
    .map((line) => JSON.parse(line) as { Type: string; Action: string; Actor: { Attributes: Record<string, string> } })
  return events
    .map(({ Type, Action, Actor: { Attributes } }) =>
      Type === 'network'
        ? `${Action} ${Attributes.type} ${Attributes.name}`
        : `${Action} ${Object.keys(Attributes).toSorted().join(' ')}`,
    )
    .join(', ')
}

/** Values that differ between any two containers. */
const VOLATILE = /(Created|StartedAt|FinishedAt|Pid|MacAddress|GraphDriver.*|Path|SandboxKey|\.Source)$/

function leavesOf(value: unknown, path: string): Facts {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : []
  if (Array.isArray(value) && value.every((item) => typeof item === 'string'))
    return { [path]: `[${value.toSorted().join(' ')}]` }
  if (entries.length === 0) return { [path]: VOLATILE.test(path) && value !== '' ? 'set' : JSON.stringify(value) }
  const keyed = entries.map(([key, item]) => [
    Array.isArray(value) ? (item.Destination ?? item.Target ?? item.HostIp ?? key) : key,
    item,
  ])
  return Object.assign(
    {},
    ...keyed.map(([key, item]) => leavesOf(item, path.endsWith(' ') ? path + key : `${path}.${key}`)),
  )
}

const TOKEN = /\b(?:\d+\.){3}\d+(?:\/\d+)?|\b(?:[0-9a-f]{64}|[0-9a-z]{25}|[0-9a-f]{12})\b/g

/** Replaces addresses and ids, and sorts lists. */
function spelled(facts: Facts, words: World['words']): Facts {
  const wordOf = (token: string) => {
    if (words[token]) return words[token]
    if (!token.includes('.')) return 'ID'
    return /^(127\.|192\.0\.2\.|0\.0\.0\.0|10\.61\.\d\.[01]\b)/.test(token) ? token : 'ADDRESS'
  }
  const spell = (text: string) =>
    text.replace(TOKEN, wordOf).replace(/\[([^\]]*)\]/, (_, list) => `[${list.split(' ').toSorted().join(' ')}]`)
  return Object.fromEntries(
    Object.entries(facts).map(([fact, text]) => [spell(fact), spell(text).split(', ').toSorted().join(', ')]),
  )
}

async function removeWorld({ cluster, here, there }: Twin): Promise<void> {
  for (const host of [here, there]) {
    const filters = encodeURIComponent(JSON.stringify({ name: [PREFIX], 'is-task': ['false'] }))
    const plain = await cluster.api<readonly { Id: string }[]>(host, 'GET', `/containers/json?all=1&filters=${filters}`)
    // After parallel removals, Docker 20.10 may keep an empty network until it restarts.
    for (const { Id } of plain) await cluster.api(host, 'DELETE', `/containers/${Id}?force=1`)
  }
  await cluster.tryDocker(here, ['network', 'rm', 'twin-local'])
  await cluster.reset(PREFIX)
}
