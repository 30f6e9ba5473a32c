// All machines lose their power, and only the two workers return. With `io.swarmctl.resume` they serve the site of order-site.ts again.
// test/release-check/reboot-without-leader.test.ts does the same with systemd and an orderly reboot.
// Runs alone: beside other labs, the engines need more than the 30 s in which the site must answer.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { EncryptionJson } from '../../../src/api/networks/cluster-encryption.ts'
import { captured } from '../../e2e/support/capture.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { taskContainers } from '../../e2e/support/workload.ts'
import { OrderSite, PASSWORD } from '../backups/order-site.ts'
import { ownCluster } from '../support/own-lab.ts'

const WAIT_MS = 180_000
const SERVES_WITHIN_MS = 30_000

const cluster = await ownCluster(t, { workers: 2 })
const { lab } = cluster
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const workers = [n2, n3]
for (const set of ['compose', 'https'] as const) await lab.loadImages(set)
const site = new OrderSite({
  swarmctl: (args, options) => n1.swarmctl(args, options),
  client: (argv, options) => lab.client(argv, options),
})
await site.deploy((await cluster.api<{ Id: string }>(n1, 'GET', '/images/haproxy:lab/json')).Id)
await site.settled()
for (const host of workers) await site.answers(host)

const shell = async (host: LabHost, script: string, ...args: readonly string[]): Promise<string> =>
  (await host.exec(['sh', '-c', script, 'sh', ...args])).stdout.trim()
const keyLine = await shell(n2, `sed -n '/BEGIN.*PRIVATE/{n;p}' $(find /run/swarmd -path '*/certificates/*.pem')`)
const SECRETS = [PASSWORD, Buffer.from(PASSWORD).toString('base64'), keyLine]

const filesWithSecrets = (host: LabHost, ...folders: readonly string[]): Promise<string> =>
  shell(host, 'grep -rlF -D skip "$@"', ...SECRETS.flatMap((text) => ['-e', text]), ...folders)
const readableOnDisk = (host: LabHost): Promise<string> =>
  filesWithSecrets(host, host.paths.swarmdData, join(host.paths.engineData, 'containers'), host.paths.swarmdLog)
const sealedFiles = ({ paths }: LabHost): readonly string[] =>
  readdirSync(paths.swarmdData, { recursive: true, encoding: 'utf8' }).filter((path) => /(^|\/)resume\//.test(path))
const hasSites = (host: LabHost): boolean => sealedFiles(host).some((path) => path.endsWith('sites.sealed'))
const containers = async (): Promise<readonly string[]> => (await Promise.all(workers.map(taskContainers))).flat()

/** Cuts the power amid orders, and returns it to the workers. */
async function powerCut(t: Test): Promise<void> {
  await site.whileOrdering(n3, () => Promise.all(lab.hosts.map((host) => host.powerOff())))
  await Promise.all(workers.map((host) => host.powerOn()))
  const startMs = performance.now()
  await Promise.all(workers.map((host) => host.boot()))
  t.comment(`the engines and swarmd have started in ${Math.round(performance.now() - startMs)} ms`)
  await Promise.all(workers.map((host) => site.answers(host)))
  const tookMs = Math.round(performance.now() - startMs)
  t.ok(tookMs <= SERVES_WITHIN_MS, `the site answers at both workers ${tookMs} ms after the engines' start`)
}

/** More orders in a row than the site has tasks, so a task that is down would get one. */
async function alwaysAnswers(host: LabHost, way: 'https' | 'port'): Promise<true> {
  const inARow = async (): Promise<boolean> => {
    for (let count = 0; count < 9; count++) if (!(await site.order(host, way))) return false
    return true
  }
  return waitFor(`${host.name} avoids the tasks that are down (${way})`, inARow, WAIT_MS)
}

async function managerReturns(t: Test): Promise<void> {
  const before = await containers()
  await n1.boot()
  await site.settled()
  t.same(await site.lostOrders(n1), [], `none of ${site.committed.length} orders is lost`)
  const after = await containers()
  t.same(
    before.filter((one) => !after.includes(one)),
    [],
    'no task restarts',
  )
}

t.test("with the label off, no secret or key is on a worker's disk, sealed or not", async (t) => {
  t.match(
    await filesWithSecrets(n2, '/run/swarmd'),
    /^(?=.*certificates\/\w+\.pem)(?=.*\n)/s,
    'the search finds both in memory',
  )
  for (const host of workers) t.same([await readableOnDisk(host), sealedFiles(host)], ['', []])
})

t.test('with the label on, they are there only sealed', async (t) => {
  await site.swarmctl('swarm update --label-add io.swarmctl.resume=true')
  await waitFor('the workers have stored the sites', async () => workers.every(hasSites), WAIT_MS)
  for (const host of workers) t.equal(await readableOnDisk(host), '')
})

t.test('the workers serve after a power cut, and the manager finds nothing to restart', async (t) => {
  await powerCut(t)
  for (const way of ['https', 'port'] as const) t.ok(await alwaysAnswers(n3, way))
  await managerReturns(t)
})

t.test('so they do while the cluster encrypts all traffic, around a task that stays down', async (t) => {
  await site.swarmctl('swarm update --label-add io.swarmctl.encryption=on')
  const stage = async () => (await cluster.api<EncryptionJson>(n1, 'GET', '/swarmd/encryption')).Stage
  await waitFor('the encryption is on', async () => (await stage()) === 'on', WAIT_MS)
  await n1.powerOff()
  const siteOnN2 = async () => (await mustDocker(n2, ['ps', '-qf', 'name=site'])).trim()
  await mustDocker(n2, ['stop', await siteOnN2()])
  const isHeld = async () => (await n2.swarmctl(['status'])).stdout.includes('stopped by hand')
  await waitFor('n2 holds the task', isHeld, WAIT_MS)
  await powerCut(t)
  const wire = await captured(lab.name, 'udp', async () => {
    for (const way of ['https', 'port'] as const) t.ok(await alwaysAnswers(n2, way))
  })
  t.ok(wire.length > 10_000 && !wire.includes('cgi-bin'), 'the orders pass between the nodes, but not in clear')
  t.equal(await siteOnN2(), '')
})

t.test('and after a restart of their engines', async (t) => {
  await Promise.all(workers.map((host) => host.restartEngine()))
  for (const host of workers) t.ok(await alwaysAnswers(host, 'https'))
  await managerReturns(t)
})

t.test('the sealed files go with the membership, and with the label', async (t) => {
  t.ok(workers.every(hasSites))
  t.equal((await n3.swarmctl(['swarm', 'leave'])).code, 0)
  t.same(sealedFiles(n3), [])
  await site.swarmctl('swarm update --label-rm io.swarmctl.resume')
  t.ok(await waitFor('n2 has removed its files', async () => sealedFiles(n2).length === 0, WAIT_MS))
})
