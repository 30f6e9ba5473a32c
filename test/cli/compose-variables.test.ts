// Where a project finds its variables, and which commands a missing one stops.

import t from 'tap'
import { project } from './up-project.ts'

const LOCAL = 'image: ok, pull_policy: never'
const NO_TASKS = `${LOCAL}, deploy: {replicas: 0}`

t.test('an included file finds the variables of its include, and the project wins over them', async (t) => {
  const included = (name: string): string => `services:
  ${name}:
    extends: {file: ../base.yaml, service: base}
    environment: [PASSWORD, SHARED]
    env_file: own.env
    secrets: [${name}]
    configs: [${name}]
secrets: {${name}: {environment: PASSWORD}}
configs: {${name}: {environment: PASSWORD}}`
  const { up, container, store } = await project(t, {
    'compose.yaml': 'include: [db/compose.yaml, {path: mq/compose.yaml, env_file: mq.env}]',
    'base.yaml': `services: {base: {${LOCAL}, user: $PASSWORD}}`,
    '.env': 'SHARED=project',
    'db/compose.yaml': included('db'),
    'db/.env': 'PASSWORD=one\nSHARED=db',
    'db/own.env': 'URL=x:$PASSWORD',
    'mq/compose.yaml': included('mq'),
    'mq/own.env': '',
    'mq.env': 'PASSWORD=two',
  })
  t.match(await up(), { exitCode: 0 })
  t.strictSame(container('myshop_db').Env, ['PASSWORD=one', 'SHARED=project', 'URL=x:one'])
  t.strictSame([container('myshop_db').User, container('myshop_mq').User], ['one', 'two'])
  const contents = [...store.list('secret'), ...store.list('config')].map(({ spec }) => atob(spec.Data ?? ''))
  t.strictSame(contents.sort(), ['one', 'one', 'two', 'two'])
})

const LACKING = {
  'a missing env file': ['env_file: absent.env', /absent\.env/],
  'a broken env file': ['env_file: broken.env', /broken\.env/],
  "a secret's unset variable": ['secrets: [unset]', /"UNSET" is not set/],
  "a secret's missing file": ['secrets: [absent]', /absent\.txt/],
} as const

for (const [what, [key, stderr]] of Object.entries(LACKING)) {
  t.test(`${what} stops only the deployment of its own service`, async (t) => {
    const { run, names } = await project(t, {
      'compose.yaml': `services:
  app: {${NO_TASKS}}
  mail: {${NO_TASKS}, ${key}}
  web: {${NO_TASKS}, depends_on: [mail]}
secrets: {unset: {environment: UNSET}, absent: {file: absent.txt}}`,
      'broken.env': 'two words',
    })
    for (const named of [[], ['mail'], ['web']])
      t.match(await run('compose', 'up', '-d', ...named), { exitCode: 1, stderr })
    t.strictSame(names(), [])
    for (const line of ['config --services', 'config app', 'pull', 'build', 'ps mail', 'up --dry-run app', 'down -v'])
      t.match(await run('compose', ...line.split(' ')), { exitCode: 0 }, line)
  })
}

t.test('config does not print a service without its env file', async (t) => {
  const { run } = await project(t, { 'compose.yaml': `services: {mail: {${LOCAL}, env_file: absent.env}}` })
  t.match(await run('compose', 'config', '-q'), { exitCode: 1, stderr: /absent\.env/ })
})

t.test('a label file has quotes and comments, and knows only earlier labels', async (t) => {
  const { up, container } = await project(t, {
    'compose.yaml': `services: {web: {${LOCAL}, label_file: [first, second]}}`,
    first: 'a="b c" # why\nHOME',
    second: 'd=$a$HOME',
  })
  t.match(await up(), { stderr: 'second: the "HOME" variable is not set' })
  t.strictSame(container('myshop_web').Labels, { a: 'b c', d: 'b c', 'com.docker.stack.namespace': 'myshop' })
})
