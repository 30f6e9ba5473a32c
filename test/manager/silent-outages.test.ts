// Outages behind tasks that look well, beside a leader's real loops: routes, jobs, memory, and room that others hold.

import t, { type Test } from 'tap'
import type { FailingRoute } from '../../src/api/nodes/node-troubles.ts'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import type { Labels, NodeDescription, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { listRoutes } from '../../src/manager/control/routes/routes.ts'
import { stopJob } from '../../src/manager/control/services/jobs.ts'
import { createService } from '../../src/manager/control/services/services.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { redactedMessage } from '../../src/manager/notify/message.ts'
import { ClusterMap } from '../../src/manager/placement/cluster-map.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import type { StoreView } from '../../src/manager/store/types.ts'
import { machineJson } from '../../src/manager/usage/usage-rows.ts'
import { listed, listsDuring, problemsOf, requireKnownCommands } from './support/problem-watch.ts'
import { ReleasedStack, shopJob } from './support/released-stack.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const GIB = 2 ** 30

async function started(t: Test, nodes = 2): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes })
  t.teardown(() => c.stop())
  return c
}

const report = (c: SmallCluster, id: string, more: NodeDescription) =>
  c.changeNode(id, ({ description }) => ({ description: { ...description, ...more } }))
const viewOf = (c: SmallCluster, stack: string): StoreView => scopedView(c.store, { role: 'viewer', stacks: [stack] })

function seenBy(c: SmallCluster, stack: string): readonly ProblemJson[] {
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  return atOnce(findProblems(viewOf(c, stack), facts))
}

t.test('a route that keeps answering 5xx is one problem of its service, for those who see that service', async (t) => {
  const c = await started(t)
  const Labels = { [STACK_LABEL]: 'shop', 'io.swarmctl.http': 'http://shop.test:8080' }
  await c.create('shop_web', replicatedSpec(1, { Labels }), { httpRole: 'backend' })
  await c.untilRunning('shop_web', 1)
  const [{ URL: Route = '' } = {}] = listRoutes(c.store, 0)
  const failing: FailingRoute = { Route, Service: 'shop_web', Status: 502, Percent: 100, Since: formatTime(5_000) }
  const ofWeb = () => problemsOf(c).filter(({ Key }) => Key === 'service/shop_web')
  t.same(ofWeb(), [])
  for (const id of ['n1', 'n2']) await report(c, id, { FailingRoutes: [failing, { ...failing, Service: 'removed' }] })
  t.match(ofWeb(), [
    {
      Kind: 'route-failing',
      Severity: 'critical',
      Summary: 'shop_web keeps answering with 502',
      Cause: `${Route} answers all requests with 502 on n1, n2`,
    },
  ])
  t.match(listRoutes(viewOf(c, 'shop'), 0), [{ Errors: { Status: 502, Percent: 100, Nodes: ['n1', 'n2'] } }])
  t.match(seenBy(c, 'shop'), [{ Kind: 'route-failing' }])
  t.notMatch(JSON.stringify([seenBy(c, 'blog'), viewOf(c, 'blog').list('node')]), /shop/)
  await c.scale('shop_web', 0)
  t.same(ofWeb(), [], 'stopped on purpose')
  await c.scale('shop_web', 1)
  await report(c, 'n1', { FailingRoutes: [{ ...failing, Status: 499 }] })
  t.match(ofWeb(), [{ Summary: /^shop_web does not answer$/, Cause: /answers no request/, Command: /--status 499/ }])
  await report(c, 'n1', { FailingRoutes: [] })
  await c.takeDown('n2')
  t.same(ofWeb(), [], 'what a lost node has said is outdated')
})

t.test('the failing route of an external service is listed with advice about its host', async (t) => {
  const c = await started(t)
  const Labels = { 'io.swarmctl.external': 'old.lan', 'io.swarmctl.http': 'http://old.test:8080' }
  await c.create('old', replicatedSpec(0, { Labels }), { httpRole: 'backend' })
  const ofOld = () => problemsOf(c).filter(({ Key }) => Key === 'service/old')
  t.same(ofOld(), [])
  for (const Status of [499, 500, 502, 503, 504]) {
    const failing = { Route: 'http://old.test', Service: 'old', Status, Percent: 100, Since: formatTime(5_000) }
    await report(c, 'n1', { FailingRoutes: [failing] })
    t.match(ofOld(), [{ Kind: 'route-failing', Advice: /old\.lan/ }])
    t.notMatch(JSON.stringify(ofOld()), /task|replica/)
  }
})

async function scheduled(t: Test, image: string, schedule: string, overlap = 'forbid') {
  const stack = await ReleasedStack.start(t)
  const Labels = { 'io.swarmctl.schedule': schedule, 'io.swarmctl.schedule.overlap': overlap }
  await stack.request((context) => createService(context, shopJob('job', image, { Labels }), ''))
  return { stack, lists: (seconds: number) => listsDuring(stack.cluster, seconds, ({ Summary }) => Summary) }
}

t.test('a job that hangs through its due times is listed until its run is stopped', async (t) => {
  for (const overlap of ['forbid', 'queue']) {
    const { stack, lists } = await scheduled(t, 'ok', '@every 5s', overlap)
    t.same(await lists(55), [''])
    t.same(await lists(60), ['', 'run 1 of job job does not end'])
    t.match(problemsOf(stack.cluster), [{ Cause: /blocked 2\d scheduled runs/, Command: 'swarmctl job logs job 1' }])
    await stack.request((context) => stopJob(context, 'job', 'ann'))
    t.same(await lists(30), [''])
  }
})

t.test('a nightly job is listed when it hangs into the next night', async (t) => {
  const { stack } = await scheduled(t, 'ok', '0 3 * * *')
  await stack.cluster.clock.advance(26 * 3_600_000)
  t.same(listed(stack.cluster), [])
  await stack.cluster.clock.advance(2 * 3_600_000)
  t.same(listed(stack.cluster), ['warning job-failed: run 1 of job job does not end'])
})

t.test('a job whose every run is stopped by the next one is listed', async (t) => {
  const { lists } = await scheduled(t, 'ok', '* * * * *', 'replace')
  t.same(await lists(600), ['', 'the runs of job job do not end in time'])
})

t.test('a job that outlasts a due time, or takes as long as it always has, is no problem', async (t) => {
  t.same(await (await scheduled(t, 'exit-90000', '* * * * *')).lists(900), [''])
  const { lists } = await scheduled(t, 'exit-300000', '* * * * *')
  await lists(400)
  t.same(await lists(900), [''])
})

t.test(
  "a node without memory is listed for ten minutes, and a task's own limit is not the node's problem",
  async (t) => {
    const c = await started(t, 1)
    const killed = (name: string, MemoryBytes: number) => {
      const TaskTemplate = { Resources: { Limits: { MemoryBytes } }, RestartPolicy: { Condition: 'none' } } as const
      return c.create(
        name,
        replicatedSpec(1, { image: 'ok:oom=1000', TaskTemplate, Labels: { [STACK_LABEL]: 'blog' } }),
      )
    }
    const ofNodes = (problems = problemsOf(c)) => problems.filter(({ Kind }) => Kind === 'out-of-memory')
    await killed('blog_limited', GIB)
    await c.clock.advance(5_000)
    t.same(ofNodes(), [])
    await killed('blog_hog', 0)
    await c.clock.advance(5_000)
    t.match(ofNodes(), [
      { Key: 'node/n1/memory', Summary: 'node n1 is out of memory', Cause: /, also of service blog_hog$/ },
    ])
    t.match(ofNodes(seenBy(c, 'shop')), [{ Cause: /their own memory limit$/ }])
    await c.clock.advance(600_000)
    t.same(ofNodes(), [])
    await report(c, 'n1', { MemoryShortage: { Since: formatTime(0), HasKilled: false } })
    t.match(ofNodes(), [{ Cause: /its programs stall/ }])
  },
)

t.test('a task that waits for room is told who holds it, as far as its user may know', async (t) => {
  const c = await started(t, 1)
  await report(c, 'n1', { Resources: { NanoCPUs: 4e9, MemoryBytes: 8 * GIB } })
  const create = (name: string, replicas: number, gibibytes: number) => {
    const Labels: Labels = { [STACK_LABEL]: name.split('_')[0]! }
    const TaskTemplate: ServiceSpec['TaskTemplate'] = { Resources: { Reservations: { MemoryBytes: gibibytes * GIB } } }
    return c.create(name, replicatedSpec(replicas, { Labels, TaskTemplate }))
  }
  await create('blog_db', 2, 3)
  await create('shop_cache', 1, 1)
  await c.clock.advance(5_000)
  await create('shop_web', 1, 2)
  await create('shop_giant', 1, 9)
  await c.clock.advance(40_000)
  const causeOf = (problems: readonly ProblemJson[], name: string) =>
    problems.find(({ Key }) => Key.endsWith(name))?.Cause
  const held = 'on node n1, the memory is held by'
  const whole = `${held} service blog_db (6 GiB), service shop_cache (1 GiB)`
  const own = `${held} service shop_cache (1 GiB), other services`
  const noNode = 'no suitable node (insufficient resources on 1 node)'
  t.equal(causeOf(problemsOf(c), 'shop_web'), `${noNode}; ${whole}`)
  t.equal(causeOf(seenBy(c, 'shop'), 'shop_web'), `${noNode}; ${own}`)
  t.equal(causeOf(problemsOf(c), 'shop_giant'), noNode, 'nobody is in the way of a task that is too large')
  const map = new ClusterMap()
  Array.from(map.build(c.store))
  const view = viewOf(c, 'shop')
  const why = whyService(view, view.get('service', 'shop_web')!, map, { nowMs: c.clock.wallMs(), limit: 8 })
  t.equal(why.Because[1], own)
  t.same(machineJson(view, c.store.get('node', 'n1')!, undefined), {
    Reserved: { Cores: 0, MemoryBytes: 7 * GIB },
    ReservedBy: [{ Name: 'shop_cache', Cores: 0, MemoryBytes: GIB }],
    Disks: [],
  })
  const message = { kind: 'news', alerts: [{ cause: whole }], leftOut: 0 } as never
  t.notMatch(
    redactedMessage(c.store, { stacks: ['shop'] } as never, message).alerts[0]?.cause,
    /blog/,
    "a stack's chat",
  )
})

t.test('a task that waits for a host-mode port is told who has it', async (t) => {
  const c = await started(t, 1)
  const Ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }] as const
  await c.create('first', replicatedSpec(1, { EndpointSpec: { Ports } }))
  await c.untilRunning('first', 1)
  await c.create('second', replicatedSpec(1, { EndpointSpec: { Ports } }))
  await c.clock.advance(40_000)
  t.match(problemsOf(c), [{ Cause: /; on node n1, port tcp\/8080 is held by service first$/ }])
})

t.test('swarmctl understands the commands of these problems', () => requireKnownCommands())
