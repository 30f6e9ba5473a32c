// What `up` does with `expose`, and with a service that relies on its host.

import t from 'tap'
import type { NodeJson } from '../../src/api/responses/docker-json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import type { StackPlan } from '../../src/api/stacks/stack-plan.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { movedWarnings, withDeployedLabels, withMovedLabels } from '../../src/cli/commands/up/moved-labels.ts'
import { project } from './up-project.ts'

const EXPOSE = 'io.swarmctl.expose'
const FORMER = 'io.swarmctl.former-node'
const file = (more: string) => ({ 'compose.yaml': `services: {web: {image: web, deploy: {replicas: 0}, ${more}}}` })

t.test('up passes `expose` on and follows its edits, and stack deploy does not', async (t) => {
  const { up, run, spec, write, store } = await project(t, file('expose: [80, 53-54/udp, "80:80"]'))
  t.match(await up(), { exitCode: 0, stderr: /ignoring expose 80:80/ })
  t.equal(spec('myshop_web').Labels?.[EXPOSE], '80,53-54/udp')
  const version = () => store.byName('service', 'myshop_web')?.specVersion
  const [before, template] = [version(), spec('myshop_web').TaskTemplate]
  await up()
  t.equal(version(), before)
  await run('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', 'compose.yaml', 'plain')
  t.equal(spec('plain_web').Labels?.[EXPOSE], undefined)
  write(file('expose: [81]'))
  t.match((await up()).stderr, /not restarted for `expose`.*service update --force myshop_web/)
  t.same([spec('myshop_web').Labels?.[EXPOSE], spec('myshop_web').TaskTemplate], ['81', template])
  write(file(''))
  await up()
  t.equal(spec('myshop_web').Labels?.[EXPOSE], undefined)
})

const stackOf = (...specs: readonly ServiceSpec[]) =>
  ({ services: specs.map((Spec) => ({ Spec })) }) as unknown as DesiredStack

/** The first `up` of the service `app`, which Compose has run on the node `old`. */
function moved(given: ServiceSpec, { Action = 'create', others = [] as ServiceSpec[] } = {}) {
  const plan = { Actions: [{ Kind: 'service', Name: 'app', Action, Changes: [] }] } as unknown as StackPlan
  const installation = { containers: [{ service: 'app', node: 'old', hostname: '', endedMs: 0 }] }
  const nodes = [{ ID: 'old' }, { ID: 'new' }] as NodeJson[]
  const move = { exposed: new Map([['app', ['80']]]), current: [], installation, nodes, movedIn: {} }
  const desired = withMovedLabels(stackOf({ Name: 'app', ...given }, ...others), plan, move)
  return { labels: desired.services[0]?.Spec.Labels, said: movedWarnings(desired, plan, move).join('\n') }
}

const bind = (Source: string, ReadOnly = false): ServiceSpec => ({
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'bind', Source, Target: '/x', ReadOnly }] } },
})
const option = (name: string, value: string): ServiceSpec => ({ Labels: { [`io.swarmctl.container.${name}`]: value } })

t.test('a service that relies on its host prefers Compose’s node, and the plan says how to pin it', async (t) => {
  const tied: readonly ServiceSpec[] = [
    ...['/proc', '/sys/class', '/dev/dri', '/', '/run/dbus'].map((path) => bind(path)),
    bind('/var/log', true),
    option('devices', '/dev/ttyUSB0'),
    option('pid', 'host'),
    option('privileged', 'true'),
    { TaskTemplate: { ContainerSpec: { Hosts: ['host-gateway host.docker.internal'] } } },
    { TaskTemplate: { Networks: [{ Target: 'host' }] } },
  ]
  for (const spec of tied)
    t.match(moved(spec), { labels: { [FORMER]: 'old' }, said: /starts on old.*To pin it.*node\.hostname==old/ })
  const joiner = { ...bind('/proc'), Name: 'joiner', Labels: { 'io.swarmctl.network-of': 'app' } }
  t.equal(moved({}, { others: [joiner] }).labels?.[FORMER], 'old')
  for (const spec of [{}, bind('/etc/localtime', true), { ...bind('/proc'), Mode: { Global: {} } }])
    t.same(moved(spec), { labels: { [EXPOSE]: '80' }, said: '' })
  const later = withDeployedLabels(stackOf({ Name: 'app' }), [{ Name: 'app', Labels: { [FORMER]: 'old' } }], new Map())
  t.equal(later.services[0]?.Spec.Labels?.[FORMER], 'old')
})

t.test('a service that gets no former node is told that it may start on any', async (t) => {
  t.match(moved(bind('/proc'), { Action: 'update' }).said, /may start on any node.*node\.hostname==old/)
})

t.test('an unchanged job does not run again for one', async (t) => {
  t.same(moved({ Labels: {}, Mode: { ReplicatedJob: {} } }, { Action: 'none' }).labels, {})
})
