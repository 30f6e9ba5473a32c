// Rollbacks to a spec whose secret, config or network was removed, at the command line.

import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'
import { soakTest, variants } from '../support/soak.ts'

t.setTimeout(300_000)

type Kind = 'secret' | 'config' | 'network'

async function serve(test: Pick<typeof t, 'teardown'>) {
  const served = await ServedCluster.start(test)
  const run = (line: string, stdin = 'value') => served.swarmctl(line.split(' '), { stdin })
  const must = async (line: string, stdin?: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(line, stdin)
    if (exitCode !== 0) throw new Error(`${line}: ${stderr}`)
    return stdout
  }
  const create = async (kind: Kind): Promise<string> =>
    (await must(kind === 'network' ? 'network create -d overlay one' : `${kind} create one -`)).trim()
  const service = (name = 'web') => served.cluster.store.byName('service', name)!
  /** Begins an update that gives up the object `one`, and fails after 20 s. @returns the object's id */
  const updateWithout = async (kind: Kind): Promise<string> => {
    const id = await create(kind)
    await must(`service create -q --no-resolve-image --name web --${kind} one --update-failure-action rollback ok`)
    await must(`service update -d --no-resolve-image --${kind}-rm one --image broken:start-20000 web`)
    await served.pass(2_000)
    return id
  }
  return { served, run, must, create, service, updateWithout }
}

for (const kind of variants(['network', 'secret', 'config'])) {
  t.test(`an update pauses instead of returning to a removed ${kind}, and all commands name it`, async (t) => {
    const { served, run, must, create, service, updateWithout } = await serve(t)
    await updateWithout(kind)
    await must(`${kind} rm one`)
    await served.pass(30_000)
    const loss = `needs the ${kind} one, which was removed`
    t.match(service().updateStatus, { State: 'paused', Message: `not rolled back, because the previous spec ${loss}` })
    const { stdout: status } = await run('status')
    t.match(status.replace(/\s+/g, ' '), `${loss}. Update it to a spec that works`)
    t.notMatch(status, /service rollback|roll (it|the service) back/)
    t.match((await must('why web')).replace(/\s+/g, ' '), `${loss}. Update it to a spec that works`)

    await create(kind)
    const { specVersion } = service()
    for (const line of ['service rollback -d web', 'service update -d --rollback web'])
      t.match(await run(line), { exitCode: 1, stderr: new RegExp(`${kind} not found: one\\. .*${loss} .*is another`) })
    t.equal(service().specVersion, specVersion)
    await must(`service update -q --no-resolve-image --${kind}-add one --image ok web`)
    t.equal(served.cluster.running(service().id).length, 1)
  })
}

soakTest('once a rollback has begun, its secret is in use', async (t) => {
  const { served, run, service, updateWithout } = await serve(t)
  await updateWithout('secret')
  await served.cluster.untilUpdate(service().id, 'rollback_started')
  t.match(await run('secret rm one'), { exitCode: 1, stderr: /in use by the following service: web/ })
})

t.test('a removal at the moment of the failure keeps the rollback from being stored', async (t) => {
  const { served, service, updateWithout } = await serve(t)
  const id = await updateWithout('secret')
  const { log } = served.cluster
  const propose = log.propose.bind(log)
  log.propose = (transaction) => {
    const rollsBack = transaction.some(
      (change) =>
        change.kind === 'update' &&
        change.object.kind === 'service' &&
        change.object.updateStatus?.State === 'rollback_started',
    )
    if (rollsBack) void propose([{ kind: 'remove', objectKind: 'secret', id }])
    return propose(transaction)
  }
  await served.pass(30_000)
  t.match(service().updateStatus, { State: 'paused', Message: /the secret one, which was removed/ })
})

soakTest('a rollback that an older leader has begun without its secret pauses', async (t) => {
  const { served, must, service, updateWithout } = await serve(t)
  await updateWithout('secret')
  await must('secret rm one')
  await served.cluster.rollBack(service().id)
  await served.pass(1_000)
  t.match(service().updateStatus, { State: 'rollback_paused', Message: /the secret one, which was removed/ })
})

soakTest('the automatic rollback of a stack returns the services that can start, and names the object', async (t) => {
  const { served, run, must, create, service } = await serve(t)
  const deploy = 'stack deploy -q --resolve-image never --rollback-on-failure -c - shop'
  await create('secret')
  await must(deploy, 'services: {web: {image: ok, secrets: [one]}, api: {image: ok}}\nsecrets: {one: {external: true}}')
  await must(deploy.replace('-q', '-d'), 'services: {web: {image: "ok:v2"}, api: {image: "broken:start-20000"}}')
  await served.pass(2_000)
  await must('secret rm one')
  await served.pass(60_000)
  const images = (name: string) => served.cluster.running(service(name).id).map(({ spec }) => spec.ContainerSpec?.Image)
  t.same([images('shop_web'), images('shop_api')], [['ok:v2'], ['ok:latest']])
  const { stdout: status } = await run('status')
  t.match(status.replace(/\s+/g, ' '), /shop_web: .*needs the secret one, which was removed.*deploy it again\./)
})
