// Runs programs that depend on their peers on Docker's Swarm or on ours, takes them through updates, a rollback and a reboot of all hosts,
// and asks them after each step whether they serve.

import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import type { Cluster } from '../e2e/support/cluster.ts'
import { insideOf } from '../e2e/support/inside.ts'
import type { Facts } from './observe.ts'

const WAIT_MS = 600_000
const GAVE_UP = 3
/** A program may give up and still come back by its restart policy: after a reboot, Docker's nodes can need a minute to share their names. */
const ATTEMPTS = 3

const PAGE = 'mkdir -p /w; echo $V >/w/index.html'
const SERVE = 'exec httpd -f -p 80 -h /w'
const awaiting = (fact: string): string => `timeout 50 sh -c 'until ${fact}; do sleep 1; done' || exit ${GAVE_UP}`

interface PeerService {
  readonly name: string
  readonly tasks: number
  readonly flags: readonly string[]
  /** It serves its version, the variable `V`, on port 80. */
  readonly script: string
}

const member = (name: string, peer: string): PeerService => ({
  name,
  tasks: 1,
  flags: [],
  script: `${PAGE}; httpd -p 7000 -h /w; ${awaiting(`timeout 2 wget -qO- http://${peer}:7000/ | grep -x $V`)}; ${SERVE}`,
})

const PROGRAMS: Readonly<Record<string, readonly PeerService[]>> = {
  // Like Galera, they meet on a peer port before they open their client port.
  members: [member('left', 'right'), member('right', 'left')],
  // Like Portainer's agent, it looks up the tasks of its own service before it listens.
  agent: [
    {
      name: 'agent',
      tasks: 2,
      flags: ['--mode=global'],
      script: `${PAGE}; ${awaiting('nslookup -type=a tasks.agent. | grep ^Name:')}; ${SERVE}`,
    },
  ],
  // Like etcd, it is healthy only while it reaches a peer. Version 0 needs none, because Docker could not start the service otherwise.
  checked: [
    {
      name: 'checked',
      tasks: 2,
      flags: [
        ...['--replicas=2', '--hostname=checked-{{.Task.Slot}}', '--env=SLOT={{.Task.Slot}}'],
        '--health-cmd=[ $V = 0 ] || timeout 2 wget -qO- http://checked-$((3-SLOT))/',
        ...['--health-interval=2s', '--health-retries=10'],
      ],
      script: `${PAGE}; ${SERVE}`,
    },
  ],
}

const SERVICES = Object.values(PROGRAMS).flat()

interface Step {
  readonly title: string
  /** what the programs must serve afterwards */
  readonly version: number
  readonly act: (cluster: Cluster) => Promise<unknown>
}

const forEachService = (cluster: Cluster, args: (service: PeerService) => readonly string[]): Promise<unknown> =>
  Promise.all(SERVICES.map((service) => cluster.docker(cluster.manager(), 'service', ...args(service))))

const update = (title: string, version: number): Step => ({
  title,
  version,
  act: (cluster) =>
    forEachService(cluster, ({ name }) => ['update', '-d', '--no-resolve-image', `--env-add=V=${version}`, name]),
})

const STEPS: readonly Step[] = [
  { title: 'its start', version: 0, act: create },
  update('an update', 1),
  update('a second update', 2),
  {
    title: 'a rollback',
    version: 1,
    act: (cluster) => forEachService(cluster, ({ name }) => ['rollback', '-d', name]),
  },
  { title: 'a reboot of all hosts', version: 1, act: rebootAll },
]

/** For a cluster of two hosts. Each fact is `serves`, `gives up`, or the state of an update that has paused although the tasks serve. */
export async function observePeers(cluster: Cluster): Promise<Facts> {
  const facts: Record<string, string> = {}
  for (const { title, version, act } of STEPS) {
    const earlier = new Set((await tasksOf(cluster)).map(({ ID }) => ID))
    await act(cluster)
    for (const [program, services] of Object.entries(PROGRAMS)) {
      const outcome = () => outcomeOf(cluster, services, version, earlier)
      const fact = `${program}: after ${title}`
      facts[fact] = await cluster.waitFor(fact, outcome, WAIT_MS)
    }
  }
  return facts
}

async function create(cluster: Cluster): Promise<void> {
  await cluster.docker(cluster.manager(), 'network', 'create', '--driver=overlay', 'peers')
  // Docker's virtual addresses need IPVS, which not every kernel has.
  const mode = cluster.to === 'engine' ? 'dnsrr' : 'vip'
  await forEachService(cluster, ({ name, flags, script }) => [
    ...['create', '-d', '--no-resolve-image', '--label=io.swarmctl.pull-policy=never', '--init', '--network=peers'],
    ...[`--name=${name}`, '--env=V=0', `--endpoint-mode=${mode}`, ...flags, 'busybox', 'sh', '-c', script],
  ])
}

async function rebootAll({ lab }: Cluster): Promise<void> {
  await Promise.all(lab.hosts.map((host) => host.powerOff()))
  await Promise.all(lab.hosts.map((host) => host.boot()))
}

type EndedTask = TaskJson & { readonly Status: { readonly ContainerStatus?: { readonly ExitCode?: number } } }

function tasksOf(cluster: Cluster, filters: object = {}): Promise<readonly EndedTask[]> {
  return cluster.api(cluster.manager(), 'GET', `/tasks?filters=${encodeURIComponent(JSON.stringify(filters))}`)
}

/** undefined while the outcome is open. @param earlier the ids of the tasks from before the step */
async function outcomeOf(
  cluster: Cluster,
  services: readonly PeerService[],
  version: number,
  earlier: ReadonlySet<string>,
): Promise<string | undefined> {
  const states: string[] = []
  for (const { name, tasks } of services) {
    const own = await tasksOf(cluster, { service: [name] })
    if (own.filter((task) => !earlier.has(task.ID) && hasGivenUp(task)).length >= ATTEMPTS * tasks) return 'gives up'
    const service = await cluster.api<{ UpdateStatus?: { State?: string } }>(
      cluster.manager(),
      'GET',
      `/services/${name}`,
    )
    states.push(service.UpdateStatus?.State ?? '')
  }
  if (states.some((state) => state === 'updating' || state === 'rollback_started')) return undefined
  for (const service of services) if (!(await serves(cluster, service, version))) return undefined
  return states.find((state) => state.endsWith('paused')) ?? 'serves'
}

function hasGivenUp({ Status }: EndedTask): boolean {
  return Status.ContainerStatus?.ExitCode === GAVE_UP || (Status.Err ?? '').includes('unhealthy container')
}

/** Whether each task answers with the version, and gets the same answer from its service's name. */
async function serves(cluster: Cluster, { name, tasks }: PeerService, version: number): Promise<boolean> {
  const running = await insideOf(cluster, name)
  if (running.length !== tasks) return false
  const ask = `timeout 2 wget -qO- http://127.0.0.1/ && timeout 2 wget -qO- http://${name}/`
  const answers = await Promise.all(running.map((task) => task.exec('sh', '-c', ask)))
  return answers.every(({ stdout }) => stdout === `${version}\n${version}\n`)
}
