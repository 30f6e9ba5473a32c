// In a project, the database label may name a `VOLUME` of the image.

import t from 'tap'
import { databaseLabelProblem } from '../../src/api/label-checks.ts'
import type { Labels, ServiceSpec } from '../../src/api/spec.ts'
import type { StackPlan } from '../../src/api/stacks/stack-plan.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { withDeployedHabits, withPlannedHabits } from '../../src/cli/commands/up/compose-habits.ts'

/** Whether the cluster refuses the first plan and the deployment. `volumes` is undefined if no node has the image. */
function refusals(volumes: readonly string[] | undefined, labels: Labels = {}, isDeployed = false): readonly boolean[] {
  const Spec: ServiceSpec = {
    Name: 'shop_queue',
    Labels: { 'io.swarmctl.database': '/data', ...labels },
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig: { Order: 'start-first' },
    TaskTemplate: { ContainerSpec: { Image: 'redis' } },
  }
  const first = withDeployedHabits('shop', { services: [{ Spec }] } as unknown as DesiredStack, [])
  const plan: StackPlan = {
    Stack: 'shop',
    Actions: [{ Kind: 'service', Name: 'shop_queue', Action: 'create', Changes: [] }],
    ImageVolumes: volumes ? { shop_queue: volumes } : {},
    Missing: [],
    Base: [],
  }
  const deployed = withPlannedHabits(first, plan, {
    stack: 'shop',
    current: isDeployed ? [first.services[0]!.Spec] : [],
    volumes: [],
    containers: [],
    leaving: [],
  })
  return [first, deployed].map(({ services }) => databaseLabelProblem(services[0]!.Spec) !== undefined)
}

t.test('the directory is refused unless the image is known to have a kept volume there', async (t) => {
  t.same(refusals(['/data']), [false, false])
  t.same(refusals(undefined), [false, true], 'it may be mistyped')
  t.same(refusals(undefined, {}, true), [false, false], 'the deployed image has it')
  t.same(refusals(['/data'], { 'io.swarmctl.database': '/' }), [true, true])
  t.same(refusals(['/other']), [false, true])
  t.same(refusals(['/data'], { 'io.swarmctl.image-volumes': 'drop' }), [true, true])
})
