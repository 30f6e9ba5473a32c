// The node files of 0.3.0 get their checksums, and the last release reads them after a rollback. With two managers, a write succeeds only
// if both have their identity, their member's id and the key of their log.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { readState } from '../../lab/state.ts'
import { PIN_LABEL } from '../../src/api/cluster/rollout.ts'
import type { SwarmJson } from '../../src/api/responses/docker-json.ts'
import { checked } from '../../src/lib/encoding/checksum.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { LAST_RELEASE, releasedPrograms } from '../support/released-build.ts'
import { upgradeAtOnce } from './upgrade-at-once.ts'

const WAIT_MS = 120_000
const FILES = ['identity.json', 'membership.json', 'raft.key']

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2enodefiles'
const dir = defaultLabDir(name)
t.setTimeout(1_200_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 2, workers: 0, images: false })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const current = readState(dir)?.hosts[0]?.swarmd ?? {}
const unchecked = { ...current, ...(await releasedPrograms('6ee9a00')) }
const released = { ...current, ...(await releasedPrograms(LAST_RELEASE)) }
const pathOf = (file: string): string => join(n2.paths.swarmdData, 'swarm', file)
const textOf = (file: string): string => readFileSync(pathOf(file), 'utf8')
const checksums = (): readonly string[] => FILES.map((file) => checked(textOf(file)).kind)

for (const host of lab.hosts) await host.restartSwarmd(unchecked)
const cluster = await Cluster.form(lab)
const { Version, Spec } = await cluster.api<SwarmJson>(n1, 'GET', '/swarm')
await cluster.api(n1, 'POST', `/swarm/update?version=${Version?.Index}`, { ...Spec, Labels: { [PIN_LABEL]: 'true' } })
const { NodeID } = await cluster.swarmState(n2)
const { raftId } = JSON.parse(textOf('membership.json')) as { readonly raftId: string }

async function isSameManager(t: Test, label: string): Promise<void> {
  const write = ['node', 'update', '--label-add', `step=${label}`, NodeID]
  await cluster.waitFor(`a write: ${label}`, async () => (await n2.swarmctl(write)).code === 0, WAIT_MS)
  t.match(await cluster.swarmState(n2), { NodeID, ControlAvailable: true }, label)
  t.equal((JSON.parse(textOf('membership.json')) as { readonly raftId: string }).raftId, raftId, 'it was not replaced')
}

t.test('the release reads the files with their checksums', async (t) => {
  t.same(checksums(), ['unchecked', 'unchecked', 'unchecked'])
  await upgradeAtOnce(cluster, current)
  await isSameManager(t, 'upgraded')
  await n2.stopSwarmd()
  t.same(checksums(), ['intact', 'intact', 'intact'])
  await n2.startSwarmd(released)
  await isSameManager(t, 'released')
})

t.test('a key file of long ago without a checksum does not cost the log', async (t) => {
  await n2.stopSwarmd()
  writeFileSync(pathOf('raft.key'), `old:${Buffer.alloc(32).toString('base64')}\n`)
  await n2.startSwarmd(current)
  await isSameManager(t, 'recovered')
})

t.test('the release reads them with autolock too', async (t) => {
  await cluster.swarmctl(n1, 'swarm', 'update', '--autolock=true')
  const key = await cluster.swarmctl(n1, 'swarm', 'unlock-key', '-q')
  const isSealed = async () => !textOf('identity.json').includes('PRIVATE KEY') && textOf('raft.key').startsWith('{')
  await cluster.waitFor('the keys are sealed', isSealed, WAIT_MS)
  await n2.stopSwarmd()
  t.same(checksums(), ['intact', 'intact', 'intact'])
  await n2.startSwarmd(released)
  t.match(await n2.swarmctl(['swarm', 'unlock'], { input: key }), { code: 0, stderr: '' })
  await isSameManager(t, 'unlocked')
})
