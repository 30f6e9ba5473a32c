// Causes of failures with real engines.

import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import { Cluster } from '../e2e/support/cluster.ts'

const DEADLINE_MS = 300_000
const LONG = { timeout: 900_000 }
/** Doubles a text up to 256 MiB, so that it also ends where no limit works. */
const EAT = 'x=x; for i in $(seq 28); do x=$x$x; done'
const MEMORY = { OutOfMemory: { LimitBytes: 16 * 1024 * 1024 } }

const name = 'e2ecauses'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 1 })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const cluster = await Cluster.form(lab)

/** The words that create a service with one attempt on the worker. */
function creation(service: string, script: string, ...flags: string[]): string[] {
  const fixed = [
    '--restart-condition=none',
    '--constraint=node.hostname==n2',
    '--limit-memory=16M',
    '--stop-grace-period=1s',
  ]
  return [
    'service',
    'create',
    '--no-resolve-image',
    `--name=${service}`,
    ...fixed,
    ...flags,
    'busybox:latest',
    'sh',
    '-c',
    script,
  ]
}

function statusOf(
  host: LabHost,
  service: string,
  is: (status: TaskJson['Status']) => unknown,
): Promise<TaskJson['Status']> {
  const path = `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`
  const look = async () => (await cluster.api<TaskJson[]>(host, 'GET', path)).map(({ Status }) => Status).find(is)
  return cluster.waitFor(`the task of ${service}`, look, DEADLINE_MS)
}

const failed = (host: LabHost, service: string) => statusOf(host, service, ({ State }) => State === 'failed')

t.test('`service create` names a kill for memory, and shows the last lines', LONG, async (t) => {
  const { code, stderr } = await n1.swarmctl(creation('eater', `echo loading; sleep 1; ${EAT}`, '--update-monitor=5m'))
  t.equal(code, 1)
  t.match(stderr, 'a task failed: out of memory (limit 16MiB); task: non-zero exit (137)\n')
  t.match(stderr, '  | loading\n')
  t.match(
    await cluster.docker(n1, 'service', 'ps', 'eater'),
    ' "task: non-zero exit (137)" ',
    'docker shows what it did',
  )
  t.strictSame((await failed(n1, 'eater')).Cause, MEMORY)
})

t.test('failed checks have their outcome and output, without secrets; a plain kill has no cause', LONG, async (t) => {
  await n1.swarmctl(['secret', 'create', 'key', '-'], { input: 'hunter22\n' })
  const checked = (service: string, check: string, ...flags: string[]) =>
    cluster.swarmctl(
      n1,
      ...creation(
        service,
        'sleep 9999',
        '-d',
        `--health-cmd=${check}`,
        '--health-interval=1s',
        '--health-retries=1',
        ...flags,
      ),
    )
  await checked('sick', 'echo login $(cat /run/secrets/key) refused; exit 1', '--secret=key', '--health-timeout=5m')
  await checked('late', 'sleep 60', '--health-timeout=1s')
  await cluster.swarmctl(n1, ...creation('killed', 'sleep 9999', '-d'))
  const { ContainerStatus } = await statusOf(n1, 'killed', ({ State }) => State === 'running')
  await cluster.docker(n2, 'kill', ContainerStatus?.ContainerID ?? '')
  t.strictSame((await failed(n1, 'sick')).Cause, {
    HealthCheck: { ExitCode: 1, Output: 'login *** refused', NeverPassed: true },
  })
  t.match((await failed(n1, 'late')).Cause, { HealthCheck: { ExitCode: -1, TimeoutMs: 1_000 } })
  const { Err, Cause } = await failed(n1, 'killed')
  t.strictSame({ Err, Cause }, { Err: 'task: non-zero exit (137)', Cause: undefined })
})

t.test('a kill for memory while swarmd is stopped is reported afterwards', LONG, async (t) => {
  await cluster.swarmctl(n1, ...creation('unseen', `until [ -e /tmp/go ]; do sleep 1; done; (${EAT}); exit 3`, '-d'))
  const { ContainerStatus } = await statusOf(n1, 'unseen', ({ State }) => State === 'running')
  const id = ContainerStatus?.ContainerID ?? ''
  await n2.stopSwarmd()
  await n2.docker(['exec', id, 'sh', '-c', 'mkdir -p /tmp; touch /tmp/go'], { to: 'engine' })
  t.equal((await n2.docker(['wait', id], { to: 'engine' })).stdout.trim(), '3')
  await n2.startSwarmd()
  t.strictSame((await failed(n1, 'unseen')).Cause, MEMORY)
})
