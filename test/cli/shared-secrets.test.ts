// Secrets and configs that several stacks or plain services use, at the command line.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'
import { quickOrFull, soakTest } from '../support/soak.ts'

t.setTimeout(300_000)

type Kind = 'secret' | 'config'

const QUICK = 'deploy: {update_config: {monitor: 1ms}}'

async function serve(test: Pick<typeof t, 'teardown'>, kind: Kind, name = 'key') {
  const served = await ServedCluster.start(test)
  const { store } = served.cluster
  /** @returns all that the command has printed */
  const must = async (words: string | readonly string[], stdin = ''): Promise<string> => {
    const list = typeof words === 'string' ? words.split(' ') : words
    const { exitCode, stdout, stderr } = await served.swarmctl(list, { stdin })
    if (exitCode !== 0) throw new Error(`${list.join(' ')}: ${stdout}${stderr}`)
    return `${stderr}${stdout}`
  }
  /** Without `value`, the stack uses the object as an external one. */
  const deploy = (stack: string, value?: string, { as = '', mount = 'pw', verb = 'deploy -q' } = {}) => {
    const file = join(served.folder, 'value')
    writeFileSync(file, value ?? '')
    const source = value === undefined ? 'external: true' : `file: ${file}`
    const text = `services: {web: {image: ok, ${kind}s: [${mount}], ${QUICK}}}\n${kind}s: {pw: {name: ${name}, ${source}}}`
    return must(`${as && `--as ${as} `}stack ${verb} --resolve-image never -c - ${stack}`, text)
  }
  const tasks = (service: string) => served.cluster.running(store.byName('service', service)!.id)
  const mounts = (service: string) => {
    const { Secrets = [], Configs = [] } = tasks(service)[0]?.spec.ContainerSpec ?? {}
    return [
      ...Secrets.map(({ SecretID: id = '', File }) => ({ id, File })),
      ...Configs.map(({ ConfigID: id = '', File }) => ({ id, File })),
    ]
  }
  const value = (service: string): string => atob(store.get(kind, mounts(service)[0]!.id)!.spec.Data ?? '')
  /** Runs the commands that a warning names for the service, split into words by a shell. */
  const follow = async (said: string, service: string): Promise<void> => {
    const [, commands = ''] = new RegExp(`^service ${service} still has .* runs?: (.*)$`, 'm').exec(said) ?? []
    for (const command of commands.split(' && '))
      await must(
        execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' })
          .split('\n')
          .slice(1, -1),
      )
  }
  return { served, store, must, deploy, tasks, mounts, value, follow }
}

for (const kind of quickOrFull<readonly Kind[]>(['secret'], ['secret', 'config'])) {
  t.test(
    `both deployments name who has the old value of a ${kind}, and a command that brings the new one`,
    async (t) => {
      const { must, deploy, tasks, mounts, value, follow } = await serve(t, kind)
      const mount = '{source: pw, target: "/a b,c", uid: "7", gid: "8", mode: 0o400}, {source: pw, target: /d}'
      await deploy('data', 'old')
      t.notMatch(await deploy('shop', undefined, { mount }), /old value/)
      await must(`service create -q --no-resolve-image --name plain --${kind} key ok`)
      const files = () => new Set(mounts('shop_web').map(({ File }) => File))
      const before = files()

      const ofOwner = await deploy('data', 'new')
      t.match(ofOwner, `service shop_web still has the old value of the ${kind} key.`)
      t.match(await must('service update -d --label-add a=b plain'), /service plain still has the old value/)
      await follow(ofOwner, 'plain')
      const ofUser = await deploy('shop', undefined, { mount })
      t.equal(value('shop_web'), 'old')
      await follow(ofUser, 'shop_web')
      t.same([value('plain'), value('shop_web'), files()], ['new', 'new', before])

      const running = tasks('shop_web')
      t.notMatch(`${await deploy('shop', undefined, { mount })}${await deploy('data', 'new')}`, /old value/)
      t.same(tasks('shop_web'), running, 'the unchanged file keeps the new value')
    },
  )
}

for (const kind of quickOrFull<readonly Kind[]>(['config'], ['secret', 'config'])) {
  t.test(`stacks that declare a ${kind} with equal contents share each version`, async (t) => {
    const { store, must, deploy, mounts, value } = await serve(t, kind)
    for (const stack of ['a', 'b']) await deploy(stack, 'old')
    t.match(await deploy('a', 'new'), /service b_web still has the old value .* deploy the stack b with the same/)
    t.notMatch(await deploy('b', 'new'), /old value/)
    t.same(mounts('a_web'), mounts('b_web'))
    for (const stack of ['a', 'b']) t.match(await deploy(stack, 'new', { verb: 'plan' }), /nothing to do/)
    await deploy('b', 'other')
    t.match(await deploy('a', 'new'), `the stack b declares the ${kind} key too, and has a newer value`)
    t.match(await deploy('b', 'other'), 'service a_web still has the old value')
    t.same([value('a_web'), value('b_web')], ['new', 'other'])

    await must('stack rm a')
    await must('stack rollback b')
    t.equal(value('b_web'), 'new')
    await must('stack rm b')
    t.same(store.list(kind), [])
  })
}

soakTest(
  'an external name means the version that its stack uses, also after a rollback or without the first one',
  async (t) => {
    const { must, deploy, value, follow } = await serve(t, 'secret')
    for (const text of ['one', 'two', 'three']) await deploy('data', text)
    await must('secret rm key')
    await deploy('shop')
    t.equal(value('shop_web'), 'three')
    t.match(await must('stack rollback data'), 'service shop_web still has the old value')
    await follow(await deploy('shop'), 'shop_web')
    await deploy('shop')
    t.equal(value('shop_web'), 'two')
  },
)

t.test('a new version passes over a name that is taken, and a service that is left out is named', async (t) => {
  const { served, must, value, follow } = await serve(t, 'secret')
  const file = join(served.folder, 'value')
  const service = `{image: ok, secrets: [pw], ${QUICK}}`
  const deploy = (text: string, only = ''): Promise<string> => {
    writeFileSync(file, text)
    const stack = `services: {a: ${service}, b: ${service}}\nsecrets: {pw: {name: key, file: ${file}}}`
    return must(`stack deploy -q --resolve-image never -c - shop ${only}`.trim(), stack)
  }
  await must('secret create key.2 -', 'unrelated')
  await deploy('old')
  const said = await deploy('new', 'a')
  t.same([value('shop_a'), value('shop_b')], ['new', 'old'])
  await follow(said, 'shop_b')
  t.equal(value('shop_b'), 'new')

  await must('secret rm key')
  await must('secret create key -', 'new')
  t.notMatch(await must('service create -d --no-resolve-image --secret key ok'), 'old value', 'the contents are equal')
})

soakTest('a stack that only declares a secret can return to earlier contents', async (t) => {
  const { deploy, value, follow } = await serve(t, 'secret')
  await deploy('data', 'one', { mount: '' })
  await deploy('shop')
  for (const text of ['two', 'one']) {
    await follow(await deploy('data', text, { mount: '' }), 'shop_web')
    t.notMatch(await deploy('shop'), /old value/)
    t.equal(value('shop_web'), text)
  }
})

soakTest('deployers hear of an old value, but of no stack that they may not see', async (t) => {
  const { must, deploy, value, follow } = await serve(t, 'secret', 'data_key')
  for (const stack of ['data', 'shop']) await must(`user create --role deployer --stack ${stack} ${stack}-ci`)
  await deploy('data', 'old', { as: 'data-ci' })
  await must('stack allow shop --secret data_key')
  await deploy('shop', undefined, { as: 'shop-ci' })
  await deploy('blog', 'old')
  t.match(await deploy('data', 'old', { as: 'data-ci', verb: 'plan' }), /nothing to do/)
  const said = await deploy('data', 'new', { as: 'data-ci' })
  t.match(said, 'the old value of the secret data_key stays with 2 services that you may not see')
  t.notMatch(`${said}${await must('--as data-ci secret inspect data_key')}`, /shop|blog/)

  const ofUser = await deploy('shop', undefined, { as: 'shop-ci' })
  t.notMatch(ofUser, /data_web|blog/)
  await follow(ofUser, 'shop_web')
  t.notMatch(await deploy('shop', undefined, { as: 'shop-ci' }), /old value/)
  t.equal(value('shop_web'), 'new')
})
