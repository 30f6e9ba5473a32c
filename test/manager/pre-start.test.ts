// The leader runs the `pre_start` steps of a service once for a release, before the service gets its spec.

import t from 'tap'
import { encodeLogin } from '../../src/api/images/registry-login.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { createService, removeService, updateService } from '../../src/manager/control/services/services.ts'
import { secretRequest } from '../../src/manager/dispatcher/secret-request.ts'
import { serviceViolations } from '../../src/manager/rbac/rules/service-rules.ts'
import { isLocking, scopeOf } from '../../src/manager/rbac/rules/violation.ts'
import { withoutValues } from '../../src/manager/rbac/shown-texts.ts'
import { updatedService } from '../../src/manager/specs/service-changes.ts'
import { aNetwork, aSecret, aService } from '../support/objects.ts'
import { variants } from '../support/soak.ts'
import { after, ReleasedStack, shopService } from './support/released-stack.ts'
import { imageOf } from './support/small-cluster.ts'
import {
  deployStepped,
  finishStep,
  MIGRATE,
  reasonOf,
  runningStep,
  stepJobs,
  stepped,
  stepRuns,
} from './support/stepped-stack.ts'

const web = (image: string, over: ServiceSpec = {}) => [stepped('web', image, over)]

t.test('steps run in order with the new image, and the old tasks stay until the last has succeeded', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  const tasks = shop.taskIds('web')
  const steps = [MIGRATE, { per_replica: true }, { image: 'ok:tool' }]
  const { release } = await shop.submit([stepped('web', 'ok:v2', {}, steps)])
  t.match(await reasonOf(shop, 'web'), /^pre_start step 1 runs as web-pre-start-1-\w{8}$/)
  t.equal(stepRuns(shop).length, 1)
  await finishStep(shop)
  t.match(await reasonOf(shop, 'web'), /^pre_start step 3 runs as /)
  t.same([shop.images.web, shop.taskIds('web')], ['ok:v1', tasks])
  await finishStep(shop)
  t.equal((await shop.endOf(release)).state, 'live')
  t.same(stepRuns(shop).map(imageOf), ['ok:v2', 'ok:tool'])
  t.same(shop.images, { web: 'ok:v2' }, 'the jobs are gone')
})

t.test('no step runs for the same spec, another scale or a rollback', async (t) => {
  const shop = await ReleasedStack.start(t)
  await deployStepped(shop, web('ok:v1'))
  await deployStepped(shop, web('ok:v2'))
  await shop.deploy(web('ok:v2'))
  await shop.deploy(web('ok:v2', { Mode: { Replicated: { Replicas: 3 } } }))
  await shop.rollBack({ Number: 1 })
  t.same(shop.summary, ['1 deploy live', '2 deploy live', '3 deploy live', '4 rollback live'])
  t.equal(stepRuns(shop).length, 2)
})

t.test('a job has what the service’s container has, but nothing that brings traffic', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  await cluster.write([aNetwork('net'), aSecret('key')].map((object) => ({ kind: 'create', object })))
  const Secrets = [{ SecretID: 'key', SecretName: cluster.store.get('secret', 'key')!.spec.Name!, File: { Name: 'k' } }]
  const name = `${'w'.repeat(41)}_${'x'.repeat(21)}`
  const spec = stepped(name, 'ok', {
    Labels: {
      'io.swarmctl.container.shm-size': '1g',
      'io.swarmctl.post-start': '[{"command":["a"]}]',
      caddy: 'a.test',
    },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] },
    TaskTemplate: {
      ContainerSpec: { Hostname: 'web', User: '5', Env: ['A=1'], Secrets, Labels: { 'traefik.enable': 'true' } },
      Networks: [{ Target: 'net', Aliases: ['web'] }],
      Placement: { Constraints: ['node.id==n2'], MaxReplicas: 1 },
      Resources: { Limits: { MemoryBytes: 9e9 }, Reservations: { MemoryBytes: 9e9 } },
    },
  })
  await shop.submit([spec])
  const task = await runningStep(shop)
  t.equal(task.nodeId, 'n2')
  t.equal(secretRequest(aSecret('key'), task).ServiceName, name, 'a secret driver knows the service, not the job')
  const { Name, Labels, EndpointSpec, TaskTemplate } = stepJobs(shop)[0]!.spec
  const ofStack = { 'com.docker.stack.namespace': 'shop' }
  t.match(Name, /^w{41}-pre-start-1-\w{8}$/)
  t.same([Labels, EndpointSpec], [{ ...ofStack, 'io.swarmctl.container.shm-size': '1g' }, { Mode: 'dnsrr' }])
  t.same([TaskTemplate?.Networks, TaskTemplate?.Resources], [[{ Target: 'net' }], { Limits: { MemoryBytes: 9e9 } }])
  t.same(TaskTemplate?.ContainerSpec, {
    ...{ Image: 'ok', Args: ['migrate'], User: '5', Env: ['A=1'], Secrets },
    ...{ Labels: ofStack, Healthcheck: { Test: ['NONE'] } },
  })
})

t.test('a job keeps the platforms of the service’s image, unless its step has another image', async (t) => {
  const shop = await ReleasedStack.start(t)
  const Platforms = [{ OS: 'linux', Architecture: 'x86_64' }]
  await shop.submit([
    stepped('web', 'ok', { TaskTemplate: { Placement: { Platforms } } }, [MIGRATE, { image: 'ok:tool' }]),
  ])
  await finishStep(shop)
  await finishStep(shop)
  t.same(
    stepRuns(shop).map(({ spec }) => spec.Placement?.Platforms),
    [Platforms, undefined],
  )
})

t.test('a step waits for the service’s dependencies, also on a first deployment and if they stay', async (t) => {
  const shop = await ReleasedStack.start(t)
  const stack = (image: string) => [shopService('db', 'missing'), ...web(image, after('db:healthy'))]
  await shop.submit(stack('ok:v1'))
  await shop.pass(300)
  t.equal(stepJobs(shop).length, 0)
  shop.cluster.push('missing')
  await finishStep(shop)
  t.equal(shop.cluster.running(shop.service('db').id).length, 2)
  await shop.untilRelease(1)
  for (const id of ['n1', 'n2', 'n3']) shop.cluster.stallOn(id)
  for (const task of shop.cluster.running(shop.service('db').id)) await shop.cluster.kill(task)
  await shop.submit(stack('ok:v2'))
  t.equal(await reasonOf(shop, 'web'), 'pre_start step 1 cannot start yet: waiting for service db to be healthy')
})

t.test('services that depend on each other do not block a step', async (t) => {
  const shop = await ReleasedStack.start(t)
  const circle = [shopService('api', 'ok', after('web:started')), ...web('ok', after('api:started'))]
  t.equal((await deployStepped(shop, circle)).release.state, 'live')
})

t.test(
  'a failed step holds back its service and the dependents, and keeps its logs until the next release',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    const stack = (image: string) => [...web(image), shopService('front', image, after('web:started'))]
    await deployStepped(shop, stack('ok:v1'))
    const { release } = await shop.submit(stack('ok:v2'))
    const task = await runningStep(shop)
    await shop.cluster.kill(task)
    t.match((await shop.endOf(release)).steps, [
      { state: 'failed', reason: 'pre_start step 1 has failed: task: non-zero exit (137)', taskId: task.id },
      { state: 'waiting', reason: 'held back, because service web has failed' },
    ])
    await shop.pass(15_000)
    t.match(shop.images, { web: 'ok:v1', front: 'ok:v1' })
    t.same([stepRuns(shop).length, shop.cluster.store.get('task', task.id)?.desiredState], [2, 'complete'])
    t.equal((await deployStepped(shop, stack('ok:v2'))).release.state, 'live')
    t.same(shop.images, { web: 'ok:v2', front: 'ok:v2' })
  },
)

t.test('an automatic rollback runs no step, and keeps the failed one', async (t) => {
  const shop = await ReleasedStack.start(t)
  await deployStepped(shop, [...web('ok:v1'), shopService('other', 'ok:v1')])
  await shop.submit([...web('ok:v2'), shopService('other', 'ok:v2')], { RollbackOnFailure: true })
  await shop.cluster.kill(await runningStep(shop))
  t.match(await shop.untilRelease(3), { cause: 'take-back', state: 'live' })
  t.match(shop.images, { web: 'ok:v1', other: 'ok:v1' })
  t.same([stepRuns(shop).length, stepJobs(shop).length], [2, 1])
})

t.test('the time limit stops a step, also one that never got a node', async (t) => {
  for (const Constraints of [[], ['node.id==absent']]) {
    const shop = await ReleasedStack.start(t)
    const spec = stepped('web', 'ok', { TaskTemplate: { Placement: { Constraints } } }, [{ 'x-timeout': '20s' }])
    const { release } = await shop.submit([spec])
    t.match(await reasonOf(shop, 'web'), Constraints.length > 0 ? /cannot start yet: no suitable node/ : /runs as/)
    t.match((await shop.endOf(release)).steps, [
      {
        state: 'failed',
        reason:
          Constraints.length > 0
            ? /could not start within 20s .*: no suitable node/
            : /^pre_start step 1 has not ended within 20s \(x-timeout\)$/,
      },
    ])
    await shop.pass(1_000)
    t.equal(shop.cluster.tasks(stepJobs(shop)[0]!.id)[0]?.status.state, 'shutdown')
  }
})

t.test('a new leader at any moment neither repeats nor loses a step', async (t) => {
  for (const seed of variants([2, 1, 3, 4, 5, 6, 7, 8])) {
    const shop = await ReleasedStack.start(t, seed)
    const { release } = await shop.submit([stepped('web', 'ok', {}, [MIGRATE, MIGRATE])])
    const unrest = async (): Promise<void> => {
      for (let round = 0; round < 6; round++) {
        await shop.pass(seed)
        shop.cluster.elect()
      }
    }
    for (const action of [unrest, finishStep, unrest, finishStep, unrest]) await action(shop)
    t.same([(await shop.endOf(release)).state, stepRuns(shop).length, stepJobs(shop).length], ['live', 2, 0])
  }
})

t.test('a step whose node is lost has an unknown outcome, and the next release waits for it', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { release } = await shop.submit(web('ok:v1'))
  const { nodeId, serviceName } = await runningStep(shop)
  await shop.pass(5_000)
  await shop.cluster.takeDown(nodeId)
  t.match((await shop.endOf(release)).steps, [
    { state: 'failed', reason: `pre_start step 1 has lost its node ${nodeId}, so its outcome is unknown` },
  ])
  await shop.submit(web('ok:v1'))
  t.equal(
    await reasonOf(shop, 'web'),
    `a pre_start step of an earlier release may still run on the lost node ${nodeId}; wait for it, or \`swarmctl service rm ${serviceName}\` ends it`,
  )
  t.equal(stepRuns(shop).length, 1)
  await shop.request((context) => removeService(context, serviceName))
  await shop.pass(5_000)
  t.equal(stepRuns(shop).length, 2)
})

t.test('a release that overtakes waits for the step that runs, even without steps of its own', async (t) => {
  for (const next of [web('ok:v3'), [shopService('web', 'ok:v3')]]) {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([shopService('web', 'ok:v1')])
    await shop.submit([stepped('web', 'ok:v2', {}, [MIGRATE, MIGRATE])])
    await runningStep(shop)
    await shop.submit(next)
    t.match(
      await reasonOf(shop, 'web'),
      /^a pre_start step of an earlier release still runs; wait for it, or `swarmctl service rm web-/,
    )
    t.match(await finishStep(shop), { desiredState: 'complete' })
    await shop.pass(5_000)
    const hasSteps = next[0]?.Labels?.['io.swarmctl.pre-start'] !== undefined
    t.same(stepRuns(shop).map(imageOf), hasSteps ? ['ok:v2', 'ok:v3'] : ['ok:v2'])
    t.equal(shop.images.web, hasSteps ? 'ok:v1' : 'ok:v3')
  }
})

t.test('a job that is removed fails its release, and the next step waits until its task has stopped', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok')])
  const { release } = await shop.submit(web('ok:v2'))
  const { serviceName, nodeId } = await runningStep(shop)
  shop.cluster.stallOn(nodeId)
  await shop.request((context) => removeService(context, serviceName))
  t.match((await shop.endOf(release)).steps, [{ reason: 'pre_start step 1 was removed, so its outcome is unknown' }])
  await shop.submit(web('ok:v2'))
  t.equal(await reasonOf(shop, 'web'), 'a pre_start step of an earlier release is stopping')
  t.equal(stepRuns(shop).length, 1)
})

t.test('a step that has no node yet never starts after its release was overtaken', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.submit(web('ok:v1', { TaskTemplate: { Placement: { Constraints: ['node.id==absent'] } } }))
  await shop.pass(1_000)
  t.equal((await deployStepped(shop, web('ok:v2'))).release.state, 'live')
  t.same(shop.images, { web: 'ok:v2' })
})

t.test('neither a drain nor a node’s new label stops a step, and no update repeats it', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.submit(web('ok', { TaskTemplate: { Placement: { Constraints: ['node.labels.old!=yes'] } } }))
  const { nodeId, serviceId } = await runningStep(shop)
  await shop.cluster.changeNode(nodeId, ({ spec }) => ({ spec: { ...spec, Labels: { old: 'yes' } } }))
  await shop.pass(1_000)
  await shop.cluster.setAvailability(nodeId, 'drain')
  t.match(await reasonOf(shop, 'web'), /runs as/)
  const { spec, meta } = shop.cluster.service(serviceId)
  const update = {
    service: serviceId,
    version: meta.version,
    spec,
    registryAuth: '',
    registryAuthFrom: '',
    rollback: '',
  }
  await t.rejects(
    shop.request((context) => updateService(context, update)),
    /only a release repeats/,
  )
})

t.test('a request without a release warns that the steps do not run', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { id, warnings } = await shop.request((context) => createService(context, web('ok')[0]!, ''))
  const update = (spec: ServiceSpec) => {
    const { version } = shop.cluster.service(id).meta
    const request = { service: id, version, spec, registryAuth: '', registryAuthFrom: '', rollback: '' }
    return shop.request((context) => updateService(context, request))
  }
  t.match(warnings, [/^the steps in io.swarmctl.pre-start do not run/])
  t.same(await update(web('ok', { Mode: { Replicated: { Replicas: 1 } } })[0]!), [])
  t.same(await update(web('ok:v2')[0]!), warnings)
})

t.test('a bad template in a step is refused before the release is stored', async (t) => {
  const shop = await ReleasedStack.start(t)
  await t.rejects(shop.submit([stepped('web', 'ok', {}, [{ environment: { A: '{{.Nope}}' } }])]), /expanding env/)
  t.same(shop.history, [])
})

t.test('a login reaches no other registry, and a deployer’s new step image does not get a stored one', async (t) => {
  const shop = await ReleasedStack.start(t)
  const RegistryAuth = encodeLogin({ username: 'a', password: 'b', serveraddress: 'r.test' })
  const Spec = stepped('web', 'r.test/web', {}, [{ image: 'r.test/tool' }, { image: 'other.test/tool' }])
  await shop.submit([], { Services: [{ Spec, RegistryAuth }] })
  await finishStep(shop)
  await runningStep(shop)
  const logins = stepJobs(shop).map(({ preStartOf, registryAuth }) => [preStartOf?.number, registryAuth])
  t.same(Object.fromEntries(logins), { 1: RegistryAuth, 2: '' })
  const current = aService('web', { spec: Spec, registryAuth: RegistryAuth })
  const loginWith = (image: string): string =>
    updatedService(
      { wallMs: 0, rights: { role: 'deployer' } },
      current,
      stepped('web', 'r.test/web:2', {}, [{ image }]),
      {
        registryAuth: '',
        registryAuthFrom: '',
      },
    ).registryAuth
  t.same([loginWith('r.test/tool:2'), loginWith('r.test/private')], [RegistryAuth, ''])
})

t.test('a privileged step needs host access, and locks its service for deployers', async (t) => {
  const shop = await ReleasedStack.start(t)
  const spec = stepped('shop_web', 'ok', {}, [{ privileged: true }])
  await t.rejects(shop.submit([spec]), /forbids services access to the nodes/)
  const violations = (one: ServiceSpec) => serviceViolations(one, scopeOf(shop.cluster.store, 'shop')).map(isLocking)
  t.same([violations(spec), violations(stepped('shop_web', 'ok'))], [[true], []])
})

t.test('a deployer’s step may not run the built image of another stack', async (t) => {
  const { store } = (await ReleasedStack.start(t)).cluster
  const rules = (image: string) =>
    serviceViolations(stepped('shop_web', 'ok', {}, [{ image }]), scopeOf(store, 'shop')).map(({ rule }) => rule)
  t.same([rules('swarmctl.invalid/blog/web:1'), rules('swarmctl.invalid/shop/web:1')], [['image'], []])
})

t.test('a step’s variables are in no error that a viewer reads', async (t) => {
  const spec = stepped('web', 'ok', {}, [{ environment: { A: 'CANARYvalue' } }])
  t.equal(withoutValues('cannot reach CANARYvalue', spec, { role: 'viewer' }), 'cannot reach <hidden>')
})

t.test('a step that completes on a node that was lost lets its release go on', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { release } = await shop.submit(web('ok:v1'))
  const { nodeId } = await runningStep(shop)
  await shop.cluster.takeDown(nodeId)
  await shop.endOf(release)
  await shop.cluster.bringBack(nodeId)
  await finishStep(shop)
  await shop.pass(30_000)
  t.same([shop.summary, stepRuns(shop).length, stepJobs(shop)], [['1 deploy live'], 1, []])
})

t.test('a deployment runs the steps that a service update or create has skipped, and only once', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.request((context) => createService(context, web('ok:v1')[0]!, ''))
  for (const image of ['ok:v1', 'ok:v2']) {
    await shop.cluster.setImage(shop.service('web').id, image)
    await shop.pass(30_000)
    const tasks = shop.taskIds('web')
    t.equal((await deployStepped(shop, web(image))).release.state, 'live')
    t.same(shop.taskIds('web'), tasks)
    t.equal((await shop.submit(web(image))).outcome, 'unchanged')
  }
  await shop.rollBack()
  t.equal((await shop.submit(web('ok:v1'))).outcome, 'unchanged', 'a rollback skips no step')
})

t.test('nodes that are short of disk run the steps of an update, but not those of a new service', async (t) => {
  const DiskPressure = [{ Path: '/var/lib/docker', FreeBytes: 1, SizeBytes: 100 }]
  for (const mode of [{}, { Mode: { Global: {} } }]) {
    const shop = await ReleasedStack.start(t)
    await deployStepped(shop, web('ok:v1', mode))
    for (const { id } of shop.cluster.store.list('node'))
      await shop.cluster.changeNode(id, ({ description }) => ({ description: { ...description, DiskPressure } }))
    t.equal((await deployStepped(shop, web('ok:v2', mode))).release.state, 'live')
    await shop.submit([...web('ok:v2', mode), stepped('api', 'ok:v1')])
    t.match(await reasonOf(shop, 'api'), /^pre_start step 1 cannot start yet: .*disk pressure/)
  }
})
