// The labels for post_start and pre_stop, and secrets as variables: what they mean and who may set them.

import t from 'tap'
import { hookTimeMs, parseCommandHooks, sameTaskHooks } from '../../src/api/hooks/task-hooks.ts'
import { powerfulLabel } from '../../src/api/services/container-labels.ts'
import { roleFor } from '../../src/api/settings/needs.ts'
import { variableOf, variableValue, variableValueProblem } from '../../src/api/specs/secret-variables.ts'

const POST_START = 'io.swarmctl.post-start'
const PRE_STOP = 'io.swarmctl.pre-stop'
const PRE_START = 'io.swarmctl.pre-start'

t.test('a label is a list with the keys of Compose, or one command for a shell', async (t) => {
  const full = { command: ['a', 'b'], user: '7', working_dir: '/w', environment: { A: '1' }, 'x-timeout': '3s' }
  t.match(parseCommandHooks('post_start', JSON.stringify([full, { command: ['c'] }])), [
    { number: 1, command: ['a', 'b'], user: '7', workingDir: '/w', environment: ['A=1'], timeoutMs: 3000 },
    { number: 2, command: ['c'], isPrivileged: false, timeoutMs: 300_000 },
  ])
  for (const text of ['nginx -s quit', '[ -f x ] && y', '[ "$A" = 1 ]', '{ a; b; }'])
    t.match(parseCommandHooks('pre_stop', text), [{ command: ['/bin/sh', '-c', text], timeoutMs: 30_000 }], text)
})

t.test('an invalid label gets its cause', async (t) => {
  const refused = {
    '': /must be a JSON list/,
    '["a","b"]': /must be a JSON list of objects/,
    '{"command":["a"]}': /must be a JSON list/,
    '[{"command":["a"]}': /must be a JSON list/,
    '[{}]': /step 1: command must be given/,
    '[{"command":["a"],"image":"b"}]': /there is no key "image"/,
    '[{"command":["a"],"x-timeout":"2h"}]': /from 1s to 1h/,
    'a\0b': /command must be/,
  }
  for (const [text, message] of Object.entries(refused))
    t.throws(() => parseCommandHooks('pre_stop', text), { message })
})

t.test('a privileged command is for admins, in a cluster that allows access to the nodes', async (t) => {
  for (const label of [POST_START, PRE_STOP]) {
    const privileged = '[{"command":["a"]},{"command":["a"],"privileged":true}]'
    t.equal(roleFor('service', label, '[{"command":["a"],"user":"root"}]'), 'deployer')
    t.equal(roleFor('service', label, privileged), 'admin')
    t.equal(powerfulLabel({ [label]: privileged })?.label, label)
    t.equal(powerfulLabel({ [label]: 'a' }), undefined)
  }
})

t.test('only the hooks that a task runs count as a change', async (t) => {
  const each = '{"command":["a"],"per_replica":true}'
  t.ok(sameTaskHooks({ [PRE_STOP]: 'a' }, { [PRE_STOP]: '[ {"command": ["/bin/sh", "-c", "a"]} ]' }))
  t.ok(sameTaskHooks({ [PRE_START]: `[${each}]` }, { [PRE_START]: `[{"command":["once"]},${each}]` }))
  t.notOk(sameTaskHooks({ [PRE_START]: `[${each}]` }, {}))
  t.notOk(sameTaskHooks({ [PRE_STOP]: 'a' }, { [POST_START]: 'a' }))
  t.equal(hookTimeMs({ [PRE_STOP]: 'a', [POST_START]: 'a' }, ['pre_stop']), 30_000)
})

t.test('a secret is a variable by its target, without the line breaks at its end', async (t) => {
  const targets = ['env:DB_PASSWORD', 'env:', 'env:A=B', 'db', '/run/secrets/env:A']
  t.strictSame(
    targets.flatMap((Name) => variableOf({ File: { Name } }) ?? []),
    ['DB_PASSWORD'],
  )
  t.equal(variableValue(Buffer.from(' a\nb \r\n\n')), ' a\nb ')
  const problem = (content: Uint8Array) => variableValueProblem('key', 'A', content)
  t.match(problem(Buffer.from('a\0')), /^secret key cannot be the variable A: it contains a NUL byte/)
  t.match(problem(Buffer.of(0xff)), /not text in UTF-8/)
  t.equal(problem(Buffer.from(`${'a'.repeat(131_069)}\n`)), undefined)
  t.match(problem(Buffer.from('a'.repeat(131_070))), /131071 bytes at most/)
})
