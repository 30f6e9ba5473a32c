// What a deployer is told about a label that only an admin may set.

import t from 'tap'
import { quick, servedProject } from './served-project.ts'

t.test('the refusal of a pull policy names the value', async (t) => {
  const { compose, upAsCi } = await servedProject(t)
  compose({ services: { web: quick({ pull_policy: 'never' }) } })
  t.match(await upAsCi(), { exitCode: 1, said: /has the value never in the label io.swarmctl.pull-policy/ })
})
