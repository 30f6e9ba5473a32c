// compose-examples/etcd.yml with the real etcd on three hosts. Its members become healthy only together, and have all keys after an update,
// a rollback and a reboot of all hosts.

import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { type Inside, insideOf } from '../e2e/support/inside.ts'
import { seconds } from './seconds.ts'

const WAIT_MS = 300_000
const MEMBERS = ['etcd-1', 'etcd-2', 'etcd-3']
const STACK_FILE = join(projectRoot, 'compose-examples/etcd.yml')

const name = 'e2eetcd'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 2, images: 'etcd' })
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
  const key = `key-${written.length}`
  await wordsOf(members[0]!, `etcdctl --endpoints=http://etcd:2379 put ${key} value-of-${key}`)
  written.push(key, `value-of-${key}`)
  for (const [at, member] of members.entries()) {
    t.same(await wordsOf(member, 'etcdctl get --prefix key-'), written, `${MEMBERS[at]} has all keys`)
    const settings = await wordsOf(member, 'env')
    t.ok(settings.includes(`VERSION=${version}`) && settings.includes(`ETCD_NAME=${MEMBERS[at]}`), `version ${version}`)
  }
}

async function rebootAll(): Promise<void> {
  await Promise.all(lab.hosts.map((host) => host.powerOff()))
  await Promise.all(lab.hosts.map((host) => host.boot()))
}

for (const [title, version, act] of [
  ['the members form a cluster at their first start', '1', () => deploy('1')],
  ['an update keeps all keys', '2', () => deploy('2')],
  ['a rollback keeps all keys', '1', () => cluster.swarmctl(manager, 'stack', 'rollback', 'kv')],
  ['the members return with all keys after a reboot of all hosts', '1', rebootAll],
] as const) {
  await t.test(title, { timeout: 2 * WAIT_MS }, async (t) => {
    const startMs = performance.now()
    await act()
    await checkMembers(t, version)
    t.comment(`after ${seconds(performance.now() - startMs)}`)
  })
  // Each step needs the cluster that the one before has left.
  if (!t.passing()) break
}
