// Five hosts while hundreds of tasks are killed at once, and under minutes of full load. TASKS is the number of killed tasks, MINUTES
// the duration of the load.
//   node build/bench/full-load.js

import t from 'tap'
import { Lab } from '../lab/lab.ts'
import type { LabHost } from '../lab/lab-host.ts'
import { defaultLabDir } from '../lab/layout.ts'
import { Cluster } from '../test/e2e/support/cluster.ts'
import { electionsSince, markLogs } from '../test/e2e/support/raft-log.ts'
import { killAllAtOnce, running, settled } from '../test/e2e/support/workload.ts'
import { startWriters, whatWasSeen } from '../test/e2e/support/writers.ts'
import { seconds } from '../test/soak/support/seconds.ts'

const WAIT_MS = 600_000
const SERVICE = 'soak'
const REPLICAS = 20
const minutes = Number(process.env.MINUTES ?? 10)
const many = Number(process.env.TASKS ?? 500)

const name = 'e2efullload'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)
t.comment(` MINUTES=${minutes} TASKS=${many}`)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 3, workers: 2, liveRestore: true, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const [n1] = lab.managers as [LabHost]

const create = ['service', 'create', '-d', '--no-resolve-image', '--restart-delay', '100ms']
await cluster.docker(n1, ...create, '--name', SERVICE, '--replicas', String(REPLICAS), 'busybox')
await settled(cluster, n1, SERVICE, REPLICAS, WAIT_MS)

t.test(`${many} containers that are killed at once are all replaced`, async (t) => {
  const madeMs = performance.now()
  await cluster.docker(n1, 'service', 'scale', '-d', `${SERVICE}=${many}`)
  await running(cluster, n1, SERVICE, many, WAIT_MS)
  const scaledMs = performance.now() - madeMs
  const before = await settled(cluster, n1, SERVICE, many, WAIT_MS)
  const mark = markLogs(lab.managers)
  const stream = startWriters(lab.managers, 'killed', 3)
  await stream.more(3, WAIT_MS)
  const killMs = performance.now()
  const killed = (await Promise.all(lab.hosts.map(killAllAtOnce))).reduce((sum, count) => sum + count, 0)
  await running(cluster, n1, SERVICE, many, WAIT_MS, before)
  const againMs = performance.now() - killMs
  const longestMs = await stream.stop()
  await settled(cluster, n1, SERVICE, many, WAIT_MS)
  for (const line of whatWasSeen(stream.attempts, killMs)) t.comment(line)
  t.strictSame(
    stream.attempts.filter(({ status }) => status !== 201),
    [],
    'every write was acknowledged',
  )
  t.strictSame(electionsSince(mark, lab.managers), [], 'nobody was elected')
  t.comment(
    `${killed} containers killed at once: all replaced and running after ${seconds(againMs)} (scaled up in ${seconds(scaledMs)});` +
      ` meanwhile never ${seconds(longestMs)} without a write`,
  )
  await cluster.docker(n1, 'service', 'scale', '-d', `${SERVICE}=${REPLICAS}`)
  await settled(cluster, n1, SERVICE, REPLICAS, WAIT_MS)
})

t.test(`${minutes} minutes of full load cause no election`, async (t) => {
  await cluster.docker(n1, 'service', 'scale', '-d', `${SERVICE}=${REPLICAS}`)
  await settled(cluster, n1, SERVICE, REPLICAS, WAIT_MS)
  const mark = markLogs(lab.managers)
  const endMs = performance.now() + minutes * 60_000
  let [writes, refused, longestMs, updates] = [0, 0, 0, 0]
  const client = async (number: number) => {
    const host = lab.managers[number % lab.managers.length] ?? n1
    for (let at = 0; performance.now() < endMs; at++) {
      const startMs = performance.now()
      try {
        const body = { Name: `load-${number}-${at}`, Data: 'eA==' }
        const { ID } = await cluster.api<{ ID: string }>(host, 'POST', '/secrets/create', body)
        await cluster.api(host, 'DELETE', `/secrets/${ID}`)
        writes += 2
      } catch (error) {
        t.comment(`${host.name}: ${error instanceof Error ? error.message : error}`)
        refused++
      }
      longestMs = Math.max(longestMs, performance.now() - startMs)
    }
  }
  const updater = async () => {
    const force = ['service', 'update', '-d', '--no-resolve-image', '--force', '--update-parallelism', '5']
    while (performance.now() < endMs) {
      await cluster.docker(n1, ...force, '--update-monitor', '1s', SERVICE)
      const state = async () => {
        const service = await cluster.api<{ UpdateStatus?: { State: string } }>(n1, 'GET', `/services/${SERVICE}`)
        return service.UpdateStatus?.State === 'completed'
      }
      await cluster.waitFor('the update is complete', state, WAIT_MS)
      updates++
    }
  }
  await Promise.all([...Array.from({ length: 16 }, (_, number) => client(number)), updater()])
  const elections = electionsSince(mark, lab.managers)
  t.strictSame(elections, [], 'nobody was elected')
  t.equal(refused, 0, 'nothing was refused')
  t.comment(
    `${minutes} minutes of 16 clients' writes and ${updates} updates of ${REPLICAS} tasks, one after the other: ${writes} writes` +
      ` (${Math.round(writes / minutes / 60)}/s), the slowest pair ${seconds(longestMs)}`,
  )
})
