// swarmd is stopped while it waits for an engine that does not answer its request to start a container.

import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { tasksOf } from '../../e2e/support/workload.ts'

const WAIT_MS = 120_000
/** A replacement's container is created at once, and started after this delay. */
const RESTART_DELAY_NS = 30e9
const LEAD_MS = 4_000

t.setTimeout(600_000)
const lab = await namedLab(t, 'e2ehang', { managers: 1, workers: 0, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const host = lab.host('n1')

const create = (Name: string) =>
  cluster.api(host, 'POST', '/services/create', {
    Name,
    Labels: { 'io.swarmctl.pull-policy': 'never' },
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' }, RestartPolicy: { Delay: RESTART_DELAY_NS } },
  })
const reaches = (service: string, state: string) =>
  waitFor(
    `${service} is ${state}`,
    async () => (await tasksOf(cluster, host, service)).some(({ Status }) => Status.State === state),
    WAIT_MS,
    host.paths.swarmdSocket,
  )

t.test('swarmd ends by itself, and the next one finishes the task', async (t) => {
  await create('first')
  await reaches('first', 'running')
  await create('second')
  await reaches('second', 'running')
  const listed = await host.docker(['ps', '--quiet', '--filter', 'name=second'], { to: 'engine' })
  await host.docker(['kill', listed.stdout.trim()], { to: 'engine' })
  await reaches('second', 'ready')
  // An engine that hangs for long counts as lost, and its node then starts nothing. So it must begin to hang shortly before the start.
  const { CreatedAt } = (await tasksOf(cluster, host, 'second')).find(({ Status }) => Status.State === 'ready')!
  await delay(Date.parse(CreatedAt) + RESTART_DELAY_NS / 1e6 - LEAD_MS - Date.now())
  host.pause('engine')
  await reaches('second', 'starting')
  await host.stopSwarmd()
  t.match(readFileSync(host.paths.swarmdLog, 'utf8'), /stopping with unfinished work/)
  host.resume('engine')
  await host.startSwarmd()
  await reaches('second', 'running')
  const { stdout } = await host.docker(['ps', '--format', '{{.Label "com.docker.swarm.service.name"}}'], {
    to: 'engine',
  })
  t.strictSame(stdout.trim().split('\n').toSorted(), ['first', 'second'])
})
