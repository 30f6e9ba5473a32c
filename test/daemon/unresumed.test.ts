// Setting `io.swarmctl.resume`, and `swarmctl why`, name the services that no node would resume.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { firstLineage } from '../../src/api/volumes/lineage.ts'
import { createRootCa } from '../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { replicatedSpec } from '../manager/support/small-cluster.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const served = await ServedCluster.start(t)
const { cluster } = served
const stored = cluster.store.cluster()!
const { certPem, keyPem } = createRootCa({ wallMs: cluster.clock.wallMs(), random: new SeededRandom(1) })
await cluster.write([updateTo({ ...stored, rootCa: { ...stored.rootCa, certPem, keyPem } })])
const setLabel = (label: string) => served.swarmctl(['swarm', 'update', '--label-add', label])
const why = async (name: string) =>
  /would not be resumed: (.*)/.exec((await served.swarmctl(['why', name])).stdout)?.[1]
const mounting = (Source: string, Type: 'volume' | 'bind', Labels = {}): ServiceSpec => ({
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type, Source, Target: '/d', VolumeOptions: { Labels } }] } },
})
const COPIES = 'its volume has a copy, and the node cannot know whether it has taken over'

t.test('the label says nothing if every service would be resumed', async (t) => {
  await cluster.create('web', replicatedSpec(1))
  await cluster.create('files', replicatedSpec(1, mounting('files', 'volume')))
  await cluster.untilRunning('files', 1)
  t.same(await setLabel('io.swarmctl.resume=true'), { exitCode: 0, stdout: 'Swarm updated.\n', stderr: '' })
  t.equal(await why('files'), undefined)
})

t.test('the label and why name each service that would stay down, with the reason', async (t) => {
  await cluster.create('db', replicatedSpec(1, mounting('data', 'volume', { 'io.swarmctl.copies': '1' })))
  await cluster.create('mailer', replicatedSpec(1, { Labels: { 'io.swarmctl.resume': 'false' } }))
  await cluster.create('once', replicatedSpec(1, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }))
  await cluster.create('idle', replicatedSpec(0, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }))
  await cluster.create('nas', replicatedSpec(1, mounting('/mnt/nas', 'bind')))
  await cluster.changeNode('n1', ({ description }) => ({
    description: { ...description, BindSources: { '/mnt/nas': 'network' } },
  }))
  for (const name of ['db', 'nas']) await cluster.untilRunning(name, 1)
  t.same(await setLabel('io.swarmctl.resume=true'), {
    exitCode: 0,
    stdout: 'Swarm updated.\n',
    stderr: `WARNING: after a boot without a leader, these services would not be resumed:
  db: ${COPIES}
  idle, once: its restart policy allows no restart
  mailer: its service has the label io.swarmctl.resume=false
  nas: it writes to storage that other nodes may share
`,
  })
  t.same([await why('db'), await why('web')], [COPIES, undefined])
})

t.test('copies count that the mount does not ask for', async (t) => {
  const change = (fields: Partial<Volume>) =>
    cluster.write([updateTo({ ...cluster.store.volumeAt('n1', 'files')!, ...fields })])
  const { spec } = cluster.store.volumeAt('n1', 'files')!
  await change({ spec: { ...spec, Labels: { 'io.swarmctl.copies': '1' } } })
  t.equal(await why('files'), COPIES, 'a label of the volume')
  const lineage = firstLineage('files', 'stamp')
  await change({ spec, stamp: 'stamp', lineage: { ...lineage, holders: ['n1'] } })
  t.equal(await why('files'), undefined)
  await change({ lineage: { ...lineage, holders: ['n1', 'n2'] } })
  t.equal(await why('files'), COPIES, 'another node has had a copy')
})

t.test('without the label, nothing is said about resuming', async (t) => {
  t.equal((await setLabel('team=a')).stderr, '', 'another label')
  t.equal((await setLabel('io.swarmctl.resume=false')).stderr, '')
  t.equal(await why('db'), undefined)
})
