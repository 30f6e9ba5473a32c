// A cluster that 0.1.0 has created gets the label that makes tasks stay with their volumes.

import t from 'tap'
import type { Labels } from '../../src/api/spec.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { removed } from '../../src/manager/volumes/claims/binding.ts'
import { storedBackup } from '../support/stored-file.ts'
import { SmallCluster } from './support/small-cluster.ts'
import { DATA, places, spec, start } from './support/volume-cluster.ts'

const LABEL = 'io.swarmctl.volumes'

const labelsOf = (c: SmallCluster): Labels | undefined => c.store.cluster()?.spec.Labels
const runningIds = (c: SmallCluster): readonly string[] => c.running('db').map(({ id }) => id)

/** Stops the leader, and leaves the cluster's record as 0.1.0 has created it. */
async function age(c: SmallCluster, Labels: Labels = {}): Promise<void> {
  await c.stop()
  const { volumesStay: _new, ...cluster } = c.store.cluster()!
  await c.write([updateTo({ ...cluster, spec: { ...cluster.spec, Labels } })])
}

t.test('replicas without claims run on, and wait for their nodes from then on', async (t) => {
  const c = await start(spec([DATA], 4))
  const [before, ids] = [await places(c), runningIds(c)]
  await age(c, { team: 'shop' })
  await c.write(c.store.list('volume').map(removed))
  c.elect()
  t.equal(await places(c), before)
  t.same(runningIds(c), ids)
  t.same(labelsOf(c), { team: 'shop', [LABEL]: 'stay' })
  const claims = c.store.list('volume').flatMap(({ nodeId, slots }) => slots.map(({ slot }) => `${slot} ${nodeId}`))
  t.same(
    claims.toSorted(),
    before.split(' ').map((nodeId, at) => `${at + 1} ${nodeId}`),
  )
})

t.test('a container that has ended during the upgrade starts again on its data', async (t) => {
  const c = await start(spec([DATA]))
  await age(c)
  await c.write(c.store.list('volume').map(removed))
  await c.setAvailability('n1', 'pause')
  c.elect()
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '', 'although other nodes would take it')
  await c.setAvailability('n1', 'active')
  t.equal(await places(c), 'n1')
})

t.test('a replica that has left its first volume under 0.9.0 stays with the one that it has now', async (t) => {
  const c = await start(spec([DATA]), { spec: { Labels: { [LABEL]: 'anywhere' } } })
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
  await c.bringBack('n1')
  const ids = runningIds(c)
  await age(c)
  c.elect()
  t.equal(await places(c), 'n2')
  t.same(runningIds(c), ids)
  await c.takeDown('n2')
  t.equal(await places(c), '')
  await c.bringBack('n2')
  t.equal(await places(c), 'n2')
})

t.test('a label that the user has set stays, and one that the user removes does not return', async (t) => {
  const c = await start(spec([DATA]))
  await age(c, { [LABEL]: 'anywhere' })
  c.elect()
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
  t.same(labelsOf(c), { [LABEL]: 'anywhere' })
  const cluster = c.store.cluster()!
  await c.write([updateTo({ ...cluster, spec: { ...cluster.spec, Labels: {} } })])
  c.elect()
  await c.takeDown('n2')
  t.equal(await places(c), '')
  t.same(labelsOf(c), {})
})

t.test('of stored backups, only one from before 0.2.0 gets the label', async (t) => {
  for (const [file, passphrase, wanted] of [
    ['3125a0f.backup', 'correct horse battery staple', 'stay'],
    ['57b85b2-logins.backup', 'kept', undefined],
  ] as const) {
    const c = new SmallCluster()
    c.log.restore(await storedBackup(file, passphrase))
    c.elect()
    await c.clock.advance(100)
    t.equal(labelsOf(c)?.[LABEL], wanted, file)
    await c.stop()
  }
})
