// What managers do about hooks in tasks and secrets as variables: refusals, replacement of tasks, and who sees what.

import t from 'tap'
import type { Labels, TaskSpec } from '../../src/api/spec.ts'
import { redact } from '../../src/daemon/support/redact.ts'
import { startsAtLatestMs } from '../../src/manager/orchestrator/start.ts'
import { shownSpec } from '../../src/manager/rbac/hidden-values.ts'
import { withoutValues } from '../../src/manager/rbac/shown-texts.ts'
import { DirtyTasks } from '../../src/manager/tasks/task-dirty.ts'
import { ask } from '../support/api-client.ts'
import { aService, aTask } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'

const PRE_STOP = 'io.swarmctl.pre-stop'
const HOOK: Labels = { [PRE_STOP]: '[{"command":["bye"],"environment":{"A":"sesame"}}]' }
const withSecret = (Name: string, SecretID = 'id', SecretName = 'key'): TaskSpec => ({
  ContainerSpec: { Image: 'x', Secrets: [{ SecretID, SecretName, File: { Name } }] },
})

t.test('the API refuses a secret that cannot be a variable, and a target that names none', async (t) => {
  const { socket } = await serveSwarm(t)
  const create = async (Name: string, value: string, target: string): Promise<unknown> => {
    const secret = await ask(socket, 'POST', '/secrets/create', { body: { Name, Data: btoa(value) } })
    const TaskTemplate = withSecret(target, (secret.json as { ID: string }).ID, Name)
    return (await ask(socket, 'POST', '/services/create', { body: { Name, TaskTemplate } })).json
  }
  t.match(await create('a', 'x\n', 'env:A'), { ID: String })
  t.match(await create('b', 'x\0', 'file'), { ID: String })
  t.match(await create('c', 'x\0', 'env:A'), { message: /secret c cannot be the variable A: it contains a NUL/ })
  t.match(await create('d', 'x'.repeat(140_000), 'env:A'), { message: /131071 bytes at most/ })
  t.match(await create('e', 'x', 'env:A B'), { message: /the target "env:A B" names no variable/ })
})

t.test('a changed hook replaces the tasks, and a successor waits for pre_stop', async (t) => {
  const service = aService('s')
  const dirty = (Labels: Labels) => new DirtyTasks({ ...service, specVersion: 99, spec: { ...service.spec, Labels } })
  const meta = { version: 1, createdAt: '2026-01-01T00:00:00Z', updatedAt: '' }
  const task = aTask('t', 's', { meta, serviceLabels: HOOK, spec: service.spec.TaskTemplate ?? {} })
  t.notOk(dirty({ ...HOOK, other: 'label' }).has(task, undefined))
  t.ok(dirty({ [PRE_STOP]: 'other' }).has(task, undefined))
  t.ok(dirty({}).has(task, undefined))
  t.equal(startsAtLatestMs(task, [task]) - startsAtLatestMs(task, [{ ...task, serviceLabels: {} }]), 30_000)
})

t.test('viewers and support bundles get neither the variables nor the output of a hook', async (t) => {
  const spec = { Labels: HOOK }
  const error = 'post_start step 1 exited with 1; last output: sesame'
  for (const role of ['viewer', 'deployer'] as const) {
    const rights = { role, stacks: undefined }
    for (const shown of [JSON.stringify(shownSpec(spec, rights)), withoutValues(error, spec, rights)])
      t.equal(shown.includes('sesame'), role === 'deployer', `${role}: ${shown}`)
  }
  t.notMatch(JSON.stringify(redact({ Spec: spec, Status: { Err: error } })), 'sesame')
})
