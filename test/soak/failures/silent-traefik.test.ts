// The real Traefik routes by the list of tasks, with its Swarm provider. It must leave a silent node although the task there may still
// return, and must find that task again when it does.

import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { FILE_TIMEOUT_MS, LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { running, type TaskJson, taskContainers } from '../../e2e/support/workload.ts'

interface Attached extends TaskJson {
  readonly NetworksAttachments: readonly { readonly Addresses: readonly string[] }[]
}

const DEADLINE_MS = 180_000
const PORTS = { web: 8000, api: 8080 } as const
const REQUESTS = 6

const traefik = fromConda('traefik')
if (!traefik) throw new Error('Traefik is missing: run "scripts/deps.sh --soak"')
const dir = defaultLabDir(LAB_NAME)
t.setTimeout(FILE_TIMEOUT_MS)
t.teardown(() => Lab.down({ name: LAB_NAME, dir }))
const lab = await Lab.up({ name: LAB_NAME, dir, managers: 1, workers: 1 })
const cluster = await Cluster.form(lab)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]

const until = <T>(what: string, fact: () => Promise<T | false | undefined>) => cluster.waitFor(what, fact, DEADLINE_MS)
const create = (...words: readonly string[]) =>
  cluster.swarmctl(
    n1,
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    '--label=io.swarmctl.pull-policy=never',
    '--network=front',
    ...words,
  )

async function get(port: number, path: string): Promise<string> {
  const url = `http://${n1.address}:${port}${path}`
  return (await lab.client(['curl', '-s', '--noproxy', '*', '--max-time', '20', '-HHost: web.test', url])).stdout
}

/** The request that Traefik sends. */
function offered(): Promise<readonly Attached[]> {
  const filters = encodeURIComponent(JSON.stringify({ service: ['web'], 'desired-state': ['running'] }))
  return cluster.api<readonly Attached[]>(n1, 'GET', `/tasks?filters=${filters}`)
}

const urlOf = (task: Attached): string => `http://${task.NetworksAttachments[0]?.Addresses[0]?.split('/')[0]}:8080`
const hostnameOf = ({ Status }: TaskJson): string | undefined => Status.ContainerStatus?.ContainerID?.slice(0, 12)

async function untilRoutedTo(tasks: readonly Attached[]): Promise<void> {
  const wanted = tasks.map(urlOf).sort().join()
  await until(`Traefik routes to ${wanted}`, async () => {
    const { serverStatus } = JSON.parse(await get(PORTS.api, '/api/http/services/web@swarm')) as {
      serverStatus: object
    }
    return Object.keys(serverStatus).sort().join() === wanted
  })
}

/** Who answers some requests: the host names of containers, or the text of an error. */
async function answering(): Promise<ReadonlySet<string | undefined>> {
  const names = new Set<string>()
  for (let sent = 0; sent < REQUESTS; sent++) {
    const answer = await get(PORTS.web, '/')
    names.add(/hostname=(\S+)/.exec(answer)?.[1] ?? answer)
  }
  return names
}

const untilAnsweredBy = (tasks: readonly Attached[]) =>
  until('each task answers', async () => {
    const names = await answering()
    return tasks.every((task) => names.has(hostnameOf(task)))
  })

t.test('Traefik leaves the task of a silent node, and returns to it', { timeout: FILE_TIMEOUT_MS }, async (t) => {
  await cluster.swarmctl(n1, 'network', 'create', '--driver=overlay', 'front')
  await create(
    ...[
      '--name=web',
      '--replicas=2',
      '--label=traefik.enable=true',
      '--label=traefik.http.routers.web.rule=Host(`web.test`)',
    ],
    ...['--label=traefik.http.services.web.loadbalancer.server.port=8080', 'hello:1'],
  )
  await running(cluster, n1, 'web', 2, DEADLINE_MS)
  await create(
    ...['--name=traefik', '--constraint=node.role==manager', '--label=io.swarmctl.docker-socket.role=viewer'],
    ...Object.values(PORTS).map((port) => `--publish=published=${port},target=${port},mode=host`),
    ...[`--mount=type=bind,source=${traefik},target=/traefik,readonly`, '--entrypoint=/traefik'],
    ...['--mount=type=bind,source=/var/run/docker.sock,target=/var/run/docker.sock,readonly', 'hello:1'],
    ...[`--entrypoints.web.address=:${PORTS.web}`, '--api.insecure', '--global.checkNewVersion=false'],
    ...[
      '--providers.swarm.network=front',
      '--providers.swarm.refreshSeconds=1',
      '--providers.swarm.exposedByDefault=false',
    ],
  )
  const originals = await offered()
  const { NodeID: silent } = await cluster.swarmState(n2)
  const containers = await taskContainers(n2)
  t.equal(containers.length, 1, 'n2 has a replica')
  await untilRoutedTo(originals)
  await untilAnsweredBy(originals)

  const cutMs = performance.now()
  await lab.cut(n2.name)
  const isNew = ({ ID }: TaskJson): boolean => originals.every((original) => original.ID !== ID)
  const first = await until('the task has a successor', async () => {
    const tasks = await offered()
    return tasks.some(isNew) && tasks
  })
  t.notOk(
    first.some(({ NodeID }) => NodeID === silent),
    'the first list with the successor does not offer the silent task',
  )
  t.comment(`the list has dropped it ${Math.round(performance.now() - cutMs)} ms after the cut`)
  await running(cluster, n1, 'web', 2, DEADLINE_MS)
  const meanwhile = await offered()
  await untilRoutedTo(meanwhile)
  await untilAnsweredBy(meanwhile)
  t.same(await answering(), new Set(meanwhile.map(hostnameOf)), 'the tasks on n1 answer every request')

  await lab.heal(n2.name)
  await untilRoutedTo(originals)
  await untilAnsweredBy(originals)
  t.same(await answering(), new Set(originals.map(hostnameOf)), 'the original tasks answer every request')
  t.same(await taskContainers(n2), containers, 'the container on n2 has never stopped')
})
