// What managers do with the label `io.swarmctl.resume`.

import t from 'tap'
import { swarmSpecWithDefaults } from '../../src/api/validation/defaults.ts'
import { validateSwarmSpec } from '../../src/manager/specs/swarm-spec.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aService, aTask } from '../support/objects.ts'
import { Dispatched, node } from './support/dispatched.ts'

const labels = (value: string) => ({ 'io.swarmctl.resume': value })

t.test('the label and autolock exclude each other', async (t) => {
  const validate = (value: string, AutoLockManagers: boolean) => () =>
    validateSwarmSpec(swarmSpecWithDefaults({ Labels: labels(value), EncryptionConfig: { AutoLockManagers } }))
  t.throws(validate('true', true), { message: /autolock and the label io\.swarmctl\.resume=true exclude each other/ })
  t.doesNotThrow(validate('true', false))
  t.doesNotThrow(validate('false', true))
})

t.test('workers hear of the label on the cluster and on services, also from the next leader', async (t) => {
  const leader = await Dispatched.start(node('w1'))
  let worker = await leader.session('w1')
  const told = async () => {
    await leader.clock.advance(100)
    const { resumes, unresumedServices } = worker.heardOf('cluster').at(-1)!
    return [resumes, unresumedServices]
  }
  const labelCluster = (value: string) => {
    const cluster = leader.store.cluster()!
    return leader.write([updateTo({ ...cluster, spec: { ...cluster.spec, Labels: labels(value) } })])
  }
  const made = aService('mailer')
  await leader.write([{ kind: 'create', object: { ...made, spec: { ...made.spec, Labels: labels('false') } } }])
  t.strictSame(await told(), [undefined, undefined])
  await labelCluster('true')
  t.strictSame(await told(), [true, ['mailer']])
  await leader.write([updateTo({ ...leader.store.get('service', 'mailer')!, spec: made.spec })])
  t.strictSame(await told(), [true, []])
  await leader.stopLeading()
  await leader.write([updateTo({ ...leader.store.get('service', 'mailer')!, spec: { Labels: labels('false') } })])
  leader.lead()
  await leader.clock.advance(10)
  worker = await leader.session('w1')
  t.strictSame(await told(), [true, ['mailer']])
  await labelCluster('false')
  t.strictSame(await told(), [undefined, undefined])
})

t.test('a removed service stays left out while it has tasks, also under the next leader', async (t) => {
  const leader = await Dispatched.start(node('w1'))
  const cluster = leader.store.cluster()!
  const made = aService('mailer')
  await leader.write([
    updateTo({ ...cluster, spec: { ...cluster.spec, Labels: labels('true') } }),
    { kind: 'create', object: { ...made, spec: { ...made.spec, Labels: labels('false') } } },
    { kind: 'create', object: aTask('mailer1', 'mailer', { nodeId: 'w1' }) },
  ])
  let worker = await leader.session('w1')
  await leader.write([{ kind: 'remove', objectKind: 'service', id: 'mailer' }])
  await leader.clock.advance(100)
  t.same(worker.heardOf('cluster').at(-1)?.unresumedServices, ['mailer'])
  await leader.stopLeading()
  leader.lead()
  await leader.clock.advance(10)
  worker = await leader.session('w1')
  t.same(worker.heardOf('cluster').at(-1)?.unresumedServices, ['mailer'])
})
