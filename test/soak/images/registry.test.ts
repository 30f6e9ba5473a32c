// Logins and digests with a real registry that wants a password: on the machine's engine, and on Debian sid's with containerd's image
// store.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { CONTAINERD_STORE } from '../../../lab/engine-releases.ts'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { makeImage, Registry, trustRegistry } from '../../e2e/support/registry.ts'

const WAIT_MS = 120_000
/** One of each length that base64 treats differently. */
const PASSWORDS = ['a?', 'ab>', 'ab:ü']
const REFUSED = /unauthorized|no basic auth credentials|authorization failed/i

const name = 'e2eregistry'
const dir = defaultLabDir(name)
t.setTimeout(1_200_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({
  ...{ name, dir, managers: 1, workers: 1, engineArgs: trustRegistry(name) },
  engines: { n2: 'sid' },
  engineConfigs: { n2: CONTAINERD_STORE },
})
const n1 = lab.host('n1')
const cluster = await Cluster.form(lab)
const registry = await Registry.start(lab, 'first')

const AUTH = '--with-registry-auth'
const EVERYWHERE = ['-d', '--mode', 'global', '--restart-delay', '1s']
const asUser = (...args: string[]) => n1.swarmctl(args, { env: registry.loggedIn() })
const imageOf = async (service: string): Promise<string> =>
  (await cluster.swarmctl(n1, 'service', 'inspect', '-f', '{{.Spec.TaskTemplate.ContainerSpec.Image}}', service)).trim()
const runningIds = (service: string): Promise<string> =>
  cluster.swarmctl(n1, 'service', 'ps', '-q', '-f', 'desired-state=running', service)

function says(service: string, text: string, hosts: readonly LabHost[] = lab.hosts): Promise<unknown> {
  const saysIt = async (): Promise<boolean> => {
    const lines = (await n1.swarmctl(['service', 'logs', service])).stdout.split('\n')
    return hosts.every((host) => lines.some((line) => line.includes(`@${host.name} `) && line.endsWith(`| ${text}`)))
  }
  return cluster.waitFor(`${service} says "${text}"`, saysIt, WAIT_MS)
}

/** The errors of rejected tasks, one for each node. */
function rejections(service: string): Promise<readonly string[]> {
  const errors = async () => {
    const table = await cluster.swarmctl(n1, 'service', 'ps', '--no-trunc', '--format', '{{.Node}} {{.Error}}', service)
    const found = lab.hosts.flatMap((host) => new RegExp(`^${host.name} "(.+)"$`, 'm').exec(table)?.[1] ?? [])
    return found.length === lab.hosts.length && found
  }
  return cluster.waitFor(`each node rejects a task of ${service}`, errors, WAIT_MS)
}

t.test('each password works for the digest and the pull, in a service and in a stack', async (t) => {
  t.setTimeout(600_000)
  const file = join(n1.paths.dir, 'stack.json')
  for (const [at, password] of PASSWORDS.entries()) {
    await registry.changePassword(password)
    const image = await registry.publish(n1, `each:${at}`, `service ${at}`)
    const command =
      at === 0
        ? ['create', ...EVERYWHERE, AUTH, '--name', 'each', image]
        : ['update', '-d', AUTH, '--image', image, 'each']
    t.match(await asUser('service', ...command), { code: 0, stderr: /^$/ })
    t.match(await imageOf('each'), new RegExp(`^${image}@sha256:[0-9a-f]{64}$`))
    await says('each', `service ${at}`)
    const web = { image: await registry.publish(n1, `stack:${at}`, `stack ${at}`), deploy: { mode: 'global' } }
    writeFileSync(file, JSON.stringify({ services: { web } }))
    t.match(await asUser('stack', 'deploy', '--detach', AUTH, '-c', file, 'shop'), { code: 0, stderr: /^$/ })
    t.match(await imageOf('shop_web'), '@sha256:')
    await says('shop_web', `stack ${at}`)
  }
  const web = { image: await registry.publish(n1, 'stack:9', 'no login'), deploy: { mode: 'global' } }
  writeFileSync(file, JSON.stringify({ services: { web } }))
  const anonymous = await cluster.tryDocker(n1, ['stack', 'deploy', '--detach', AUTH, '-c', file, 'shop'])
  t.match(anonymous, { code: 0, stderr: /keeps the one that it has/ }, 'from a docker CLI that is not logged in')
  await says('shop_web', 'no login')
  await cluster.swarmctl(n1, 'service', 'rm', 'each', 'shop_web')
})

t.test("an expired login shows the registry's refusal, and a renewed one starts the tasks", async (t) => {
  t.setTimeout(600_000)
  const image = await registry.publish(n1, 'renewed:1', 'renewed')
  const paused = ['--constraint', 'node.labels.open==yes', '--restart-condition', 'none']
  await asUser('service', 'create', ...EVERYWHERE, ...paused, AUTH, '--name', 'renewed', image)
  await registry.changePassword('second')
  await cluster.swarmctl(n1, 'service', 'update', '-d', '--constraint-rm', 'node.labels.open==yes', 'renewed')
  for (const error of await rejections('renewed')) {
    t.comment(error)
    t.match(error.split(' (image')[0], REFUSED)
    t.notMatch(error, 'No such image')
  }
  await asUser('service', 'update', '-d', AUTH, 'renewed')
  await says('renewed', 'renewed')
  const before = await runningIds('renewed')
  await registry.changePassword('third')
  t.equal((await asUser('service', 'update', '-q', AUTH, 'renewed')).code, 0)
  t.equal(await runningIds('renewed'), before, 'running tasks stay')
  await cluster.swarmctl(n1, 'service', 'rm', 'renewed')
})

t.test('a rollback keeps a new password and undoes a refused one, of which a deployment warns', async (t) => {
  t.setTimeout(600_000)
  const file = join(n1.paths.dir, 'stack.json')
  const deploy = (image: string, replicas: number) => {
    const web = { image, deploy: { replicas, placement: { max_replicas_per_node: 1 } } }
    writeFileSync(file, JSON.stringify({ services: { web } }))
    return asUser('stack', 'deploy', '--detach', AUTH, '-c', file, 'back')
  }
  /** The earlier version had no replicas, so that each node must pull its image now. */
  const rollBack = async () => {
    await cluster.swarmctl(n1, 'service', 'rollback', '-d', 'back_web')
    await cluster.swarmctl(n1, 'service', 'scale', '-d', 'back_web=2')
  }
  const other = await registry.publish(n1, 'back:other', 'other')
  await deploy(await registry.publish(n1, 'back:1', 'new password'), 0)
  await registry.changePassword('fourth')
  await deploy(other, 0)
  await rollBack()
  await says('back_web', 'new password')
  await cluster.swarmctl(n1, 'service', 'rm', 'back_web')

  await deploy(await registry.publish(n1, 'back:2', 'old password'), 0)
  const auth = Buffer.from('ann:wrong').toString('base64')
  writeFileSync(
    join(registry.loggedIn().DOCKER_CONFIG!, 'config.json'),
    JSON.stringify({ auths: { [registry.address]: { auth } } }),
  )
  const { stderr } = await deploy(other, 2)
  t.comment(stderr)
  t.match(stderr.split('versions of the image.\nCause: ')[1], REFUSED)
  await rejections('back_web')
  await rollBack()
  await says('back_web', 'old password')
  await registry.changePassword('fifth')
  await cluster.swarmctl(n1, 'service', 'rm', 'back_web')
})

t.test('image push says why a service would not run the pushed image, and its advice works', async (t) => {
  t.setTimeout(600_000)
  const image = await registry.publish(n1, 'rival:1', 'from the registry')
  await asUser('service', 'create', ...EVERYWHERE, AUTH, '--name', 'rival', image)
  await says('rival', 'from the registry')
  await n1.docker(['pull', image], { env: registry.loggedIn() })
  t.match(await asUser('image', 'push', image), { code: 0, stderr: /^$/ }, "the registry's own image has no rival")
  await makeImage(n1, image, 'pushed')
  const { code, stderr } = await asUser('image', 'push', image)
  t.equal(code, 0)
  t.match(stderr, `WARNING: the registry has another image with the name ${image}. A service runs that one`)
  const advice = /^WARNING: service rival is pinned .*: swarmctl (.*)$/m.exec(stderr)?.[1] ?? ''
  t.equal((await asUser(...advice.split(' '))).code, 0, advice)
  await says('rival', 'pushed')
  await makeImage(n1, `${image}-local`, 'only here')
  t.match(await asUser('image', 'push', `${image}-local`), { code: 0, stderr: /^$/ })
})
