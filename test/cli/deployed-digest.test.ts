// A look-up that fails keeps the deployed digest: in swarmctl, and in swarmd for clients that send the bare tag.

import { Agent, request } from 'node:http'
import { text } from 'node:stream/consumers'
import t from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const DIGEST = `sha256:${'a'.repeat(64)}`
const TAG = 'r.test/ok:1'
const FILE = `services:
  web: {image: "${TAG}", pre_start: [{image: "r.test/tool:1", per_replica: true}]}
  fixed: {image: "${TAG}@${DIGEST}"}`

/** The stack is deployed, and then its registry fails. */
async function deployed(test: Pick<typeof t, 'teardown'>) {
  const served = await ServedCluster.start(test)
  const { store } = served.cluster
  const found = { Descriptor: { digest: DIGEST }, Platforms: [{ architecture: 'amd64', os: 'linux' }] }
  for (const image of [TAG, `${TAG}@${DIGEST}`, 'r.test/tool:1'])
    served.engineAnswers.set(`/distribution/${image}/json`, found)
  const run = (words: string, stdin = FILE) => served.swarmctl(words.split(' '), { stdin })
  await run('stack deploy -d -c - shop')
  served.engineAnswers.clear()
  const web = () => store.byName('service', 'shop_web')!
  return { served, store, run, web, image: () => web().spec.TaskTemplate?.ContainerSpec?.Image }
}

t.test('an image id is not looked up in a registry', async (t) => {
  const { run } = await deployed(t)
  t.has(await run(`service create -d --name plain ${DIGEST}`), { exitCode: 0, stderr: '' })
})

t.test('an unchanged stack changes nothing while its registry fails, and the warning says why', async (t) => {
  const { run, store, image } = await deployed(t)
  const specs = store.list('service').map(({ spec }) => spec)
  t.equal(image(), `${TAG}@${DIGEST}`)
  const warning = new RegExp(
    `image ${TAG} could not be accessed .* keeps the deployed digest\\n${DIGEST}.*\\nCause: \\w`,
  )
  t.match(await run('stack plan -c - shop'), { exitCode: 0, stderr: warning })
  t.match(await run('stack deploy -d -c - shop'), { exitCode: 0, stdout: /unchanged since release 1/, stderr: warning })
  t.match(await run(`service update -d --image ${TAG} shop_web`), { exitCode: 0, stderr: warning })
  t.same(
    store.list('service').map(({ spec }) => spec),
    specs,
  )
})

t.test('swarmctl sends the bare tag where the user means it', async (t) => {
  const cases: Readonly<Record<string, string>> = {
    '--image r.test/ok:2': 'r.test/ok:2',
    [`--no-resolve-image --image ${TAG}`]: TAG,
    [`--label-add io.swarmctl.pull-policy=missing --image ${TAG}`]: TAG,
  }
  const { run, image, served } = await deployed(t)
  const after = async (flags: string) => {
    await run(
      `service update -d --label-rm io.swarmctl.pull-policy --no-resolve-image --image ${TAG}@${DIGEST} shop_web`,
    )
    await run(`service update -d ${flags} shop_web`)
    return image()
  }
  for (const [flags, wanted] of Object.entries(cases)) t.equal(await after(flags), wanted, flags)
  served.engineAnswers.set(`/images/${TAG}/json`, { RepoDigests: [`r.test/ok@sha256:${'b'.repeat(64)}`] })
  t.equal(await after(`--image ${TAG}`), `${TAG}@${DIGEST}`, 'an earlier pull')
  served.engineAnswers.set(`/images/${TAG}/json`, { RepoDigests: [] })
  t.equal(await after(`--image ${TAG}`), TAG, 'a loaded image')
})

t.test('swarmd keeps the digest for a client whose own look-up has just failed', async (t) => {
  const { served, web, image } = await deployed(t)
  const { spec } = web()
  const bare: ServiceSpec = {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, Image: TAG },
      Placement: {},
    },
  }
  const connect = () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    t.teardown(() => agent.destroy())
    const ask = (method: string, path: string, body?: ServiceSpec): Promise<string> =>
      new Promise((resolve) => {
        const options = {
          socketPath: served.socket,
          agent,
          method,
          path,
          headers: { 'content-type': 'application/json' },
        }
        request(options, (answer) => resolve(text(answer))).end(body && JSON.stringify(body))
      })
    return {
      lookUp: () => ask('GET', `/v1.41/distribution/${TAG}/json`),
      update: (body: ServiceSpec) => ask('POST', `/v1.41/services/shop_web/update?version=${web().meta.version}`, body),
    }
  }
  const [docker, other] = [connect(), connect()]
  await docker.lookUp()
  t.match(await docker.update(bare), /keeps the deployed digest.*Cause: \w/)
  t.same(web().spec, spec)
  await docker.update(bare)
  t.equal(image(), TAG, 'a look-up counts once')

  await docker.update(spec)
  await docker.lookUp()
  await other.update(bare)
  t.equal(image(), TAG, 'not for another client')

  await other.update(spec)
  served.engineAnswers.set(`/images/${TAG}/json`, { RepoDigests: null })
  await docker.lookUp()
  await docker.update(bare)
  t.equal(image(), TAG, 'not for a loaded image')
})

t.test('a retry with a login pins the image that did not start, and leaves a running one alone', async (t) => {
  const served = await ServedCluster.start(t)
  const auths = { 'https://index.docker.io/v1/': { auth: Buffer.from('ann:secret').toString('base64') } }
  const deploy = (...flags: readonly string[]) =>
    served.swarmctl(['stack', 'deploy', '-d', '--resolve-image=changed', ...flags, '-c', '-', 'shop'], {
      stdin: 'services: {web: {image: "missing:locked"}, db: {image: "ok:1"}}',
      environment: { DOCKER_AUTH_CONFIG: JSON.stringify({ auths }) },
    })
  const imageOf = (name: string) =>
    served.cluster.store.byName('service', name)?.spec.TaskTemplate?.ContainerSpec?.Image
  await deploy()
  await served.pass(60_000)
  for (const image of ['missing:locked', 'ok:1'])
    served.engineAnswers.set(`/distribution/${image}/json`, { Descriptor: { digest: DIGEST } })
  await deploy('--with-registry-auth')
  await served.pass(1_000)
  t.same(['shop_web', 'shop_db'].map(imageOf), [`missing:locked@${DIGEST}`, 'ok:1'])
})

t.test('an update that only renews the login says how to pin an image that did not start', async (t) => {
  const served = await ServedCluster.start(t)
  const auths = { 'https://index.docker.io/v1/': { auth: Buffer.from('ann:secret').toString('base64') } }
  const run = (words: string) =>
    served.swarmctl(words.split(' '), { environment: { DOCKER_AUTH_CONFIG: JSON.stringify({ auths }) } })
  await run('service create -d --name web missing:locked')
  await run('service create -d --name db ok:1')
  await run('service create -d --name idle --replicas 0 ok:1')
  await served.pass(60_000)
  served.engineAnswers.set('/distribution/missing:locked/json', { Descriptor: { digest: DIGEST } })
  for (const words of ['db', 'idle', '--no-resolve-image web'])
    t.equal((await run(`service update -d --with-registry-auth ${words}`)).stderr, '', words)
  const { stderr } = await run('service update -d --with-registry-auth web')
  const [, advice] = /has no digest.* with (--image \S+)/.exec(stderr) ?? []
  await run(`service update -d --with-registry-auth ${advice} web`)
  const image = served.cluster.store.byName('service', 'web')?.spec.TaskTemplate?.ContainerSpec?.Image
  t.equal(image, `missing:locked@${DIGEST}`)
})
