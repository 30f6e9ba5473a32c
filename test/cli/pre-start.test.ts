// What swarmctl does with `pre_start`: the digests of the steps' images, the plan, and the report of a failed step.

import { createServer, request } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { decodeLogin } from '../../src/api/images/registry-login.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const file = (steps: string, more = ''): string =>
  `services: {web: {image: "r.test/ok", pre_start: ${steps}, deploy: {update_config: {monitor: 300ms}}${more}}}\nvolumes: {data: {}}`

async function serve(test: Pick<typeof t, 'teardown'>) {
  const served = await ServedCluster.start(test)
  const stack = (words: string, stdin: string, environment = {}) =>
    served.swarmctl(['stack', ...words.split(' '), '-c', '-', 'shop'], { stdin, environment })
  return { served, stack }
}

t.test('a failed step is reported, and the next plan names the steps and takes its job for no service', async (t) => {
  const { served, stack } = await serve(t)
  served.access.logs = async function* () {}
  const failing = file('[{image: broken, command: up}]', ', volumes: ["data:/data"]')
  const { exitCode, stderr } = await stack('deploy --resolve-image=never', failing)
  t.equal(exitCode, 1)
  t.match(stderr, 'shop_web: pre_start step 1 has failed: task: non-zero exit (1)')
  const plan = await stack('plan --resolve-image=never --prune', failing)
  t.match(plan.stdout, /runs pre_start first\n {4}> pre_start: "broken up"\n/)
  const global = failing.replace('deploy: {', 'deploy: {mode: global, ')
  t.match(await stack('plan --resolve-image=never', global), { exitCode: 1, stderr: /shop_web: .*a global service/ })
  t.notMatch(plan.stdout, /-pre-start-1-/)
  t.notMatch((await stack('plan --resolve-image=never', failing)).stderr, /-pre-start-1-/)
})

t.test('on a terminal, a failed step of a new service ends with a next command', async (t) => {
  const { served } = await serve(t)
  served.access.logs = async function* () {}
  const deploy = 'stack deploy --resolve-image=never -c - shop'.split(' ')
  const { stderr } = await served.swarmctl(deploy, { stdin: file('[{image: broken}]'), isTTY: true })
  t.match(stderr, /Correct the cause and deploy again\. For details:\s+swarmctl stack ps --no-trunc shop\n$/)
  t.match((await served.swarmctl(['stack', 'ps', '--no-trunc', 'shop'])).stdout, /pre-start.*non-zero exit/)
})

t.test(
  'a step’s image is pinned with the login of its own registry, and keeps its digest without a query',
  async (t) => {
    const { served, stack } = await serve(t)
    const digest = `sha256:${'a'.repeat(64)}`
    const asked: string[] = []
    // The engine's part: it would ask the registries.
    const front = createServer((incoming, response) => {
      const { method, url: path = '', headers } = incoming
      const [, image] = /\/distribution\/(.*)\/json/.exec(path) ?? []
      if (image === undefined) {
        const passed = request({ socketPath: served.socket, method, path, headers }, (answer) =>
          answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
        )
        incoming.pipe(passed)
        return
      }
      asked.push(`${image} ${decodeLogin(String(headers['x-registry-auth'])).username}`)
      response.end(JSON.stringify({ Descriptor: { digest } }))
    })
    const socket = join(served.folder, 'front.sock')
    await new Promise<void>((done) => front.listen(socket, done))
    t.teardown(() => void front.close().closeAllConnections())
    const auths = { 'r.test': { auth: btoa('ann:a') }, 'other.test': { auth: btoa('bob:b') } }
    const environment = { DOCKER_HOST: `unix://${socket}`, DOCKER_AUTH_CONFIG: JSON.stringify({ auths }) }
    const steps = file('[{image: other.test/tool, per_replica: true}, {per_replica: true}]')
    const { stderr } = await stack('deploy --with-registry-auth', steps, environment)
    t.same(asked, ['r.test/ok:latest ann', 'other.test/tool:latest bob'])
    t.match(stderr, 'image other.test/tool of a pre_start step is pulled without a login')
    const label = served.cluster.store.byName('service', 'shop_web')?.spec.Labels?.['io.swarmctl.pre-start']
    t.same(JSON.parse(label!), [
      { image: `other.test/tool:latest@${digest}`, per_replica: true },
      { per_replica: true },
    ])
    for (const resolve of ['always', 'changed', 'never'])
      t.equal((await stack(`plan --resolve-image=${resolve}`, steps, environment)).exitCode, 0, resolve)
    t.equal(asked.length, 4)
  },
)
