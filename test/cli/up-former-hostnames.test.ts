// At the move, `up` tells a service with data the host names of Compose's containers.

import t from 'tap'
import type { Labels, ServiceSpec } from '../../src/api/spec.ts'
import { parseFormerHostnames } from '../../src/api/stacks/former-hostnames.ts'
import type { StackPlan } from '../../src/api/stacks/stack-plan.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { withDeployedLabels, withMovedLabels } from '../../src/cli/commands/up/moved-labels.ts'

const LABEL = 'io.swarmctl.former-hostnames'
const AT = '1970-01-01T00:00:00.000000000Z'
const NAMES = ['3f2a9c81d07e', '0123456789ab']
const BROKER: ServiceSpec = {
  Name: 'mq',
  Labels: { 'io.swarmctl.first-start': '10m', 'io.swarmctl.image-volumes': 'keep' },
  Mode: { Replicated: {} },
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
}

const stackOf = (Spec: ServiceSpec): DesiredStack => ({ services: [{ Spec }] }) as unknown as DesiredStack
const labelsOf = ({ services }: DesiredStack): Labels => services[0]?.Spec.Labels ?? {}

function moved({ spec = BROKER, Action = 'create', names = NAMES } = {}): Labels {
  const plan = { Actions: [{ Kind: 'service', Name: 'mq', Action, Changes: [] }] } as unknown as StackPlan
  const containers = names.map((hostname) => ({ service: 'mq', node: 'n1', hostname, endedMs: -1 }))
  return labelsOf(
    withMovedLabels(stackOf(spec), plan, {
      exposed: new Map(),
      current: [],
      installation: { containers },
      nodes: [],
      movedIn: {},
    }),
  )
}

t.test('a new service gets the names in the order of its replicas, and a later up leaves them', async (t) => {
  const Labels = moved()
  t.equal(Labels[LABEL], `${NAMES[0]}@${AT},${NAMES[1]}@${AT}`)
  t.same(labelsOf(withDeployedLabels(stackOf(BROKER), [{ ...BROKER, Labels }], new Map())), Labels)
})

t.test('no other service gets them', async (t) => {
  t.same(moved({ Action: 'update' }), BROKER.Labels)
  t.same(moved({ names: [] }), BROKER.Labels)
  t.same(moved({ names: ['from-the-file'] }), BROKER.Labels)
  t.same(moved({ spec: { ...BROKER, TaskTemplate: {} } }), BROKER.Labels)
})

t.test('the label takes only distinct names of an engine, each with a time', async (t) => {
  const many = Array.from({ length: 101 }, (_, at) => `${String(at).padStart(12, '0')}@${AT}`)
  t.equal(parseFormerHostnames(many.slice(1).join())?.length, 100)
  for (const text of [
    '',
    NAMES[0]!,
    `{{.Node.ID}}@${AT}`,
    `${NAMES[0]}@1970-13-01T00:00:00Z`,
    `${many[0]},${many[0]}`,
    many.join(),
  ])
    t.equal(parseFormerHostnames(text), undefined)
})
