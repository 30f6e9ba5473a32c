// `stack deploy`, `history`, `inspect`, `diff` and `rollback` against a leader that carries releases out.

import t from 'tap'
import { type RunOptions, ServedCluster } from '../support/served-cluster.ts'
import type { Ran } from './compose-run.ts'

process.setMaxListeners(0)

const QUICK = 'update_config: {monitor: 300ms}, restart_policy: {delay: 100ms}'

/** A migration, and two services that need it. */
function shop({ web = 'ok:v1', job = 'exit-300:v1', more = '' } = {}): string {
  const after = 'depends_on: {migrate: {condition: service_completed_successfully}}'
  return `services:
  migrate: {image: "${job}", deploy: {mode: replicated-job, restart_policy: {condition: none}}}
  web: {image: "${web}", ${after}, configs: [conf], deploy: {replicas: 2, ${QUICK}}}
  worker: {image: ok, environment: {WEB: "${web}"}, ${after}, deploy: {${QUICK}}}
configs: {conf: {content: "${web}"}}
${more}`
}

const web = (image: string, more = ''): string => `services: {web: {image: "${image}", deploy: {${QUICK}}}}\n${more}`

async function serve(test: Pick<typeof t, 'teardown'>, featureLevel?: number) {
  const served = await ServedCluster.start(test, featureLevel)
  const { store } = served.cluster
  const stack = (words: string, options?: RunOptions): Promise<Ran> =>
    served.swarmctl(['stack', ...words.split(' ')], options)
  return {
    served,
    store,
    stack,
    deploy: (stdin: string, flags = '', options: RunOptions = {}) =>
      stack(`deploy --resolve-image=never ${flags} -c - shop`.replace('  ', ' '), { stdin, ...options }),
    imageOf: (name: string) => store.byName('service', `shop_${name}`)?.spec.TaskTemplate?.ContainerSpec?.Image,
  }
}

t.test('a deployment prints Docker’s lines, the progress and its release', async (t) => {
  const { deploy } = await serve(t)
  const { exitCode, stdout, stderr } = await deploy(web('ok'))
  t.same([exitCode, stderr], [0, ''])
  t.match(
    stdout,
    /^Creating network shop_default\nCreating service shop_web\n(shop_web: .*\n)+Release 1 of stack shop is live\n$/,
  )
  t.match(stdout, 'shop_web: 1 out of 1 tasks, converged\n')
  t.match(
    (await deploy(web('ok:v2'), '-q')).stdout,
    /^Updating service shop_web \(id: \w+\)\nRelease 2 of stack shop is live\n$/,
  )
})

t.test('an unchanged deployment makes no release and runs no job', async (t) => {
  const { deploy, store } = await serve(t)
  await deploy(shop())
  const services = store.list('service')
  t.match(await deploy(shop()), {
    exitCode: 0,
    stdout: /unchanged since release 1\n[\s\S]*shop_web: 2 out of 2 tasks, converged/,
  })
  t.same(store.list('service'), services)
  t.equal(store.releasesOf('shop').length, 1)
})
