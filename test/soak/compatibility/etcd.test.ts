// compose-examples/etcd.yml with the real etcd on five hosts. Its members become healthy only together, keep their quorum through updates
// and drains, and have all keys after a reboot of all hosts. release-check/etcd-reboot.test.ts has `cluster reboot`.

import { join } from 'node:path'
import { createInterface } from 'node:readline'
import Docker from 'dockerode'
import t, { type Test } from 'tap'
import { projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { type Inside, insideOf } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { seconds } from '../support/seconds.ts'

const WAIT_MS = 300_000
const MEMBERS = ['etcd-1', 'etcd-2', 'etcd-3']
const STACK_FILE = join(projectRoot, 'compose-examples/etcd.yml')

const name = 'e2eetcd'
t.setTimeout(1_800_000)
const lab = await namedLab(t, name, { managers: 1, workers: 4, images: 'etcd' })
const cluster = await Cluster.form(lab)
const manager = cluster.manager()
const written: string[] = []

async function deploy(version: string): Promise<void> {
  const args = ['stack', 'deploy', '--resolve-image', 'never', '--timeout', `${WAIT_MS}ms`, '-c', STACK_FILE, 'kv']
  const { code, stdout, stderr } = await manager.swarmctl(args, { env: { ETCD_IMAGE: `etcd:${version}` } })
  if (code !== 0) throw new Error(`the deployment has failed: ${stdout}${stderr}`)
}

async function wordsOf(member: Inside, line: string): Promise<readonly string[]> {
  const { code, stdout, stderr } = await member.exec(...line.split(' '))
  if (code !== 0) throw new Error(`${line} on ${member.host.name}: ${stderr}`)
  return stdout.split(/\s+/).filter(Boolean)
}

/** The managers list the tasks from before a reboot until their nodes report, so each container is asked too. */
async function healthyMembers(): Promise<readonly Inside[] | false> {
  const members = await insideOf(cluster, 'kv_etcd')
  for (const member of members) await wordsOf(member, 'etcdctl --endpoints=http://etcd:2379 endpoint health')
  return members.length === MEMBERS.length && members
}

/** Writes one more key through the service's name, and asks each member for all keys. */
async function checkMembers(t: Test, version: string): Promise<void> {
  const members = await cluster.waitFor('all members are healthy', healthyMembers, WAIT_MS)
  t.equal(new Set(members.map(({ host }) => host)).size, MEMBERS.length, 'each member has a node of its own')
  const key = `key-${String(written.length).padStart(2, '0')}`
  await wordsOf(members[0]!, `etcdctl --endpoints=http://etcd:2379 put ${key} value-of-${key}`)
  written.push(key, `value-of-${key}`)
  for (const [at, member] of members.entries()) {
    t.same(await wordsOf(member, 'etcdctl get --prefix key-'), written, `${MEMBERS[at]} has all keys`)
    const settings = await wordsOf(member, 'env')
    t.ok(settings.includes(`VERSION=${version}`) && settings.includes(`ETCD_NAME=${MEMBERS[at]}`), `version ${version}`)
  }
}

interface MemberEvent {
  readonly Action: string
  readonly id: string
  readonly timeNano: number
}

const events: MemberEvent[] = []
for (const { paths } of lab.hosts) {
  const filters = { event: ['health_status', 'kill', 'die'], label: ['com.docker.swarm.service.name=kv_etcd'] }
  const stream = await new Docker({ socketPath: paths.engineSocket }).getEvents({ filters })
  createInterface(stream)
    .on('line', (line) => events.push(JSON.parse(line) as MemberEvent))
    .on('error', () => {}) // the last step ends the engines
}

/** The fewest members that were healthy and not signalled, by the engines' events since all had become healthy. */
function fewestMembers(): number {
  const healthy = new Set<string>()
  const counts = events
    .toSorted((a, b) => a.timeNano - b.timeNano)
    .map(({ Action, id }) => {
      if (Action === 'health_status: healthy') healthy.add(id)
      else healthy.delete(id)
      return healthy.size
    })
  return Math.min(...counts.slice(counts.indexOf(MEMBERS.length)))
}

/** Drains the workers of some members, and makes them active again when they are empty. */
async function drain(count: number, meanwhile: () => Promise<void> = async () => {}): Promise<void> {
  const hosts = (await insideOf(cluster, 'kv_etcd')).map(({ host }) => host).filter((host) => host !== manager)
  const set = (availability: string): Promise<unknown> =>
    Promise.all(
      hosts
        .slice(0, count)
        .map(({ name }) =>
          cluster.swarmctl(manager, 'node', 'update', '--detach=false', '--availability', availability, name),
        ),
    )
  await Promise.all([set('drain'), meanwhile()])
  await set('active')
}

async function rebootAll(): Promise<void> {
  await Promise.all(lab.hosts.map((host) => host.powerOff()))
  await Promise.all(lab.hosts.map((host) => host.boot()))
}

for (const [title, version, act] of [
  ['the members form a cluster at their first start', '1', () => deploy('1')],
  ['an update keeps all keys', '2', () => deploy('2')],
  ['a rollback keeps all keys', '1', () => cluster.swarmctl(manager, 'stack', 'rollback', 'kv')],
  ['an update during a drain keeps the quorum', '2', () => drain(1, () => deploy('2'))],
  ['two drains at once keep the quorum', '2', () => drain(2)],
  ['the members return with all keys after a reboot of all hosts', '2', rebootAll],
] as const) {
  await t.test(title, { timeout: 2 * WAIT_MS }, async (t) => {
    const startMs = performance.now()
    await act()
    await checkMembers(t, version)
    if (act !== rebootAll) t.ok(fewestMembers() >= 2, `${fewestMembers()} members or more were healthy all the time`)
    t.comment(`after ${seconds(performance.now() - startMs)}`)
  })
  // Each step needs the cluster that the one before has left.
  if (!t.passing()) break
}
