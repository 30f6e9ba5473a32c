import t from 'tap'
import { SECRET_VARIABLES_LABEL } from '../../src/api/specs/secret-variables.ts'
import { withoutSecretValues } from '../../src/daemon/api/engine/container-routes.ts'

t.test('inspect shows a secret variable neither in the environment nor in the output of health checks', async (t) => {
  const container = (value: string, printed: string) => ({
    Config: { Labels: { [SECRET_VARIABLES_LABEL]: 'PW' }, Env: [`PW=${value}`, 'MODE=quick'] },
    State: { Status: 'running', Health: { Status: 'healthy', Log: [{ ExitCode: 0, Output: `quick ${printed}\n` }] } },
  })
  t.strictSame(withoutSecretValues(container('se=cret', 'se=cret')), container('<hidden>', '***'))
})
