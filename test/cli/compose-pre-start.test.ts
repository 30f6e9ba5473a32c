// The keys `pre_start`, `post_start` and `pre_stop` of a Compose file. The merged steps are those that `docker compose config` 5.5 prints.

import t from 'tap'
import { withoutHostAccess } from '../../src/cli/commands/stack/host-access.ts'
import { convertService } from '../../src/cli/compose/convert-service.ts'
import { loadCompose } from '../../src/cli/compose/load.ts'
import { writeConfig } from '../../src/cli/compose/write-config.ts'

const LABEL = 'io.swarmctl.pre-start'

const file = (steps: string): string => `services:\n  web:\n    image: app\n    pre_start: ${steps}\n`

function load(...texts: readonly string[]) {
  const files = texts.map((text, index) => ({ name: `${index}.yml`, text }))
  const { model } = loadCompose(files, { directory: '/', environment: { TOKEN: 't' }, envFiles: [] })
  const { spec } = convertService('st', 'web', model.services.get('web')!, model)
  return { model, spec, steps: JSON.parse(spec.Labels?.[LABEL] ?? '[]') as unknown }
}

const FULL = `[
  {command: 'echo "a b" $$X', environment: [Q=1, TOKEN, UNSET], x-timeout: 5m, x-note: n, working_dir: /w},
  {image: tool, user: "5", privileged: "true", per_replica: true, environment: {N: 1}},
  {image: app, privileged: false}]`.replaceAll('\n', '')

t.test('steps become a label, with variables from the environment and without defaults', async (t) => {
  t.strictSame(load(file(FULL)).steps, [
    { command: ['echo', 'a b', '$X'], working_dir: '/w', environment: { Q: '1', TOKEN: 't' }, 'x-timeout': '5m' },
    { image: 'tool', user: '5', privileged: true, environment: { N: '1' }, per_replica: true },
    {},
  ])
  t.equal(load(file('[]')).spec.Labels?.[LABEL], undefined)
})

t.test('the output of stack config gives the same steps', async (t) => {
  const { model, steps } = load(file(FULL.replace('$$X', 'x')))
  t.strictSame(load(writeConfig(model)).steps, steps)
})

t.test('a later file appends its new steps, unless it overrides or resets them', async (t) => {
  const base = file('[{command: [a], environment: [A=b]}]')
  const [a, b] = [{ command: ['a'], environment: { A: 'b' } }, { command: ['b'] }]
  t.same(load(base, file('[{command: [b]}, {command: [a], environment: {A: b}}]')).steps, [a, b])
  t.same(load(base, file('!override [{command: [b]}]')).steps, [b])
  t.same(load(base, file('!reset []')).steps, [])
})

t.test('a mistake is named with its place', async (t) => {
  t.throws(() => load(file('[{comand: a}]')), /0\.yml:4.* comand is not allowed \(did you mean command\?\)/)
  t.throws(() => load(file('{command: a}')), /pre_start must be a list/)
  t.throws(() => load(file('[{}, {x-timeout: soon}]')), /0\.yml:4.*pre_start: step 2: x-timeout must be a duration/)
})

t.test('a cluster without host access never gets the service without its steps', async (t) => {
  const { spec } = load(file(FULL))
  const { services } = withoutHostAccess([{ Spec: spec, Secrets: [], Configs: [], KeepImage: true }], {})
  t.equal(services[0]?.Spec.Labels?.[LABEL], spec.Labels?.[LABEL])
})

t.test('post_start and pre_stop become labels too, and are merged and written as pre_start is', async (t) => {
  for (const [key, label] of [
    ['post_start', 'io.swarmctl.post-start'],
    ['pre_stop', 'io.swarmctl.pre-stop'],
  ] as const) {
    const hooks = (steps: string): string => file(steps).replace('pre_start', key)
    const first = `[{command: "a 'b c'", environment: [TOKEN], user: root, x-timeout: 3s}, {command: [z]}]`
    const { spec, model } = load(hooks(first), hooks('[{command: [z]}, {command: y}]'))
    t.strictSame(JSON.parse(spec.Labels?.[label] ?? ''), [
      { command: ['a', 'b c'], user: 'root', environment: { TOKEN: 't' }, 'x-timeout': '3s' },
      { command: ['z'] },
      { command: ['y'] },
    ])
    t.strictSame(load(writeConfig(model)).spec.Labels, spec.Labels)
    t.throws(() => load(hooks('[{user: a}]')), /command is required/)
    t.throws(() => load(hooks('[{command: []}]')), /0\.yml:4.*step 1: command must be given/)
    t.throws(() => load(hooks('[{command: a, image: b}]')), /property image is not allowed/)
  }
})

t.test('a key of containers that a step cannot have is refused with a way out', async (t) => {
  for (const key of ['volumes', 'entrypoint', 'env_file'])
    t.throws(() => load(file(`[{${key}: [a]}]`)), new RegExp(`0 ${key} is not supported .*make it a service`))
  t.throws(() => load(file('[{ports: [80]}]')), /Additional property ports is not allowed/)
})
