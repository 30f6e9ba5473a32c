// The label with the steps of `pre_start`, and the container of a step.

import t from 'tap'
import { parsePreStart, releaseSteps } from '../../src/api/hooks/pre-start.ts'
import { stepContainer } from '../../src/api/hooks/step-container.ts'
import { powerfulLabel } from '../../src/api/services/container-labels.ts'
import { roleFor } from '../../src/api/settings/needs.ts'
import { settingProblem } from '../../src/api/settings/refusals.ts'

const LABEL = 'io.swarmctl.pre-start'

t.test('an invalid step is refused with its number and key, and without its values', async (t) => {
  for (const [steps, problem] of [
    ['migrate', /^must be a JSON list of objects/],
    [[], /^must be a JSON list of objects/],
    [Array.from({ length: 21 }, () => ({})), /^has 21 steps, and the limit is 20$/],
    [[{}, { comand: [] }], /^step 2: there is no key "comand"; the keys are command, /],
    [[{ command: 'hunter2' }], /^step 1: command must be a list of texts/],
    [[{ command: ['a\0'] }], /^step 1: command must be/],
    [[{ image: 'Not Valid' }], /^step 1: image must be the name of an image$/],
    [[{ privileged: 'true' }], /^step 1: privileged must be true or false$/],
    [[{ working_dir: 'app' }], /^step 1: working_dir must be an absolute path$/],
    [[{ environment: ['A=hunter2'] }], /^step 1: environment must be an object/],
    [[{ environment: { 'A=B': 'hunter2' } }], /^step 1: environment must be an object/],
    [[{ 'x-timeout': '0s' }], /^step 1: x-timeout must be a duration from 1s to 24h$/],
    [[{ 'x-timeout': '25h' }], /^step 1: x-timeout must be/],
  ] as const) {
    const found = settingProblem('service', LABEL, JSON.stringify(steps))
    t.match(found, problem)
    t.notMatch(found, /hunter2/)
  }
})

t.test('a step runs once, for ten minutes at most, unless it says otherwise', async (t) => {
  const steps = releaseSteps({ [LABEL]: '[{"per_replica":true},{},{"x-timeout":"90s"}]' })
  t.same(
    steps.map(({ number, timeoutMs }) => [number, timeoutMs]),
    [
      [2, 600_000],
      [3, 90_000],
    ],
  )
})

t.test('a privileged step needs what a privileged service needs', async (t) => {
  const privileged = '[{},{"privileged":true,"per_replica":true}]'
  t.same([roleFor('service', LABEL, '[{}]'), roleFor('service', LABEL, privileged)], ['deployer', 'admin'])
  t.same([powerfulLabel({ [LABEL]: '[{}]' }), powerfulLabel({ [LABEL]: privileged })?.label], [undefined, LABEL])
})

t.test('a step takes the service’s container, but not its entrypoint, command and health check', async (t) => {
  const service = { Image: 'app', Command: ['/e'], Args: ['serve'], User: '5', Dir: '/w', Env: ['A=1', 'B=2'] }
  const [same, other] = parsePreStart('[{"command":["m"],"environment":{"A":"3"}},{"image":"tool"}]')
  const shared = { Dir: '/w', Healthcheck: { Test: ['NONE'] } }
  t.same(stepContainer(service, same!), { ...shared, Image: 'app', Args: ['m'], User: '5', Env: ['B=2', 'A=3'] })
  t.same(stepContainer(service, other!), { ...shared, Image: 'tool', Env: ['A=1', 'B=2'] })
})
