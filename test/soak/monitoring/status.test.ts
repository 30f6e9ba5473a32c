// `swarmctl status` on real processes: real failures enter the list with their cause and leave it, and planned work never enters it.

import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { ProblemJson, StatusJson } from '../../../src/api/observe/problems.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

const WAIT_MS = 180_000
const LONG = { timeout: 600_000 }

const cluster = await freshCluster(t)
t.setTimeout(1_800_000)
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]

const problems = async (): Promise<readonly ProblemJson[]> =>
  (await cluster.api<StatusJson>(n1, 'GET', '/swarmd/status')).Problems
const listed = (what: RegExp): Promise<ProblemJson> =>
  waitFor(`${what} is listed`, async () => (await problems()).find(({ Summary }) => what.test(Summary)), WAIT_MS)
const emptied = (): Promise<unknown> =>
  waitFor('the list is empty', async () => (await problems()).length === 0, WAIT_MS)
const swarmctl = (line: string, ...more: readonly string[]): Promise<string> =>
  cluster.swarmctl(n1, ...line.split(' '), ...more)
const create = (flags: string, script: string): Promise<string> =>
  swarmctl(`service create --no-resolve-image --init ${flags} busybox sh -c`, script)
const follow = ({ Command }: ProblemJson): Promise<string> => swarmctl(Command.replace('swarmctl ', ''))

async function problemsDuring(work: () => Promise<unknown>): Promise<readonly string[]> {
  const seen = new Set<string>()
  let isOver = false
  const look = async (): Promise<boolean> => {
    for (const { Summary, Cause } of await problems()) seen.add(`${Summary}: ${Cause}`)
    return isOver
  }
  await Promise.all([waitFor('the work ends', look, LONG.timeout), work().finally(() => (isOver = true))])
  return [...seen]
}

t.test('a deployment, an update, a drain and a restart of swarmd are no problems', LONG, async (t) => {
  await emptied()
  const seen = await problemsDuring(async () => {
    await create('--name web --replicas 3', 'sleep 9999')
    await swarmctl('service update --force web')
    await swarmctl('node update --availability drain n3')
    await swarmctl('node update --availability active n3')
    await n3.restartSwarmd()
    await swarmctl('service scale web=4')
  })
  t.same(seen, [])
  t.match(await swarmctl('status'), /^No problems\. Nodes ready: 3\/3, services whole: 1\/1, tasks running: 4\/4/)
})

t.test('a service whose successor hangs is critical, and a paused container is a hint', LONG, async (t) => {
  const onN1 = '--constraint node.hostname==n1'
  await create(`--name frozen ${onN1}`, 'sleep 9999')
  const id = (await cluster.docker(n1, 'ps', '-q', '--filter', 'name=frozen')).trim()
  await cluster.docker(n1, 'pause', id)
  await create(`--name hung ${onN1} --health-cmd true --health-interval 1s --health-retries 999`, 'sleep 9999')
  await swarmctl('service update -d --health-cmd false hung')
  t.match(await listed(/^hung runs 0 of 1/), { Severity: 'critical' })
  await swarmctl('service rm hung')
  const isHinted = async (): Promise<boolean> => (await swarmctl('status')).includes(`docker unpause ${id}`)
  await waitFor('the hint appears', isHinted, WAIT_MS)
  await cluster.docker(n1, 'unpause', id)
  await waitFor('the hint ends', async () => !(await isHinted()), WAIT_MS)
  await swarmctl('service rm frozen')
})

t.test('failing services and jobs are listed with their causes, and their commands help', LONG, async (t) => {
  await create('-d --name crash --restart-delay 1s', 'echo last words; exit 3')
  await create(
    '-d --name sick --restart-delay 1s --health-cmd false --health-interval 1s --health-retries 1',
    'sleep 9999',
  )
  await create('-d --name huge --reserve-memory 9999g', 'sleep 9999')
  await create('-d --name dump --mode replicated-job --restart-condition none', 'echo no database; exit 2')
  const crash = await listed(/^crash keeps failing/)
  t.match(crash.Cause, /exit \(3\)/)
  t.match(await follow(crash), /last words/)
  t.match((await listed(/^sick keeps failing/)).Cause, /health/)
  const huge = await listed(/^huge runs 0 of 1/)
  t.match(huge.Cause, /insufficient resources/)
  t.match(await follow(huge), /no node is suitable/)
  t.match(await follow(await listed(/job dump has failed/)), /no database/)
  t.equal((await listed(/^crash keeps failing/)).Since, crash.Since)
  const { code, stdout } = await n1.swarmctl(['status'])
  t.comment(stdout)
  t.same([code, stdout.match(/^\d+ problems/m)?.[0]], [1, '4 problems'])
  await swarmctl('service rm crash sick huge dump')
  t.same(await problems(), [])
})

t.test('a node whose engine is gone is listed until the engine is back', LONG, async (t) => {
  await n3.killEngine()
  t.match(await follow(await listed(/^node n3 has a Docker Engine that does not answer/)), /its Docker Engine fails/)
  await n3.startEngine()
  await emptied()
})

t.test('lost managers put the quorum at its edge, and then end it', LONG, async (t) => {
  await n3.powerOff()
  t.match(await listed(/^manager n3 is down/), { Severity: 'critical', Cause: /2 of 3 managers/ })
  await n2.killSwarmd()
  const { code, stdout } = await n1.swarmctl(['status'])
  t.comment(stdout)
  t.same([code, /^CRITICAL +this manager reaches no leader/.test(stdout)], [1, true])
  await n2.startSwarmd()
  await n3.boot()
  await emptied()
})
