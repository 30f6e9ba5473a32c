// Which states and images of a repository `backup recover` accepts. test/soak/recovery.test.ts reads them with restic.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import t from 'tap'
import { packBackup } from '../../src/api/backup-archive.ts'
import { REPOSITORY_ID } from '../../src/api/backups/records.ts'
import { repositoryError } from '../../src/api/backups/repository-errors.ts'
import { tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import { IDENTITY_FILE, newStateKeys } from '../../src/api/backups/state-keys.ts'
import type { Repository } from '../../src/api/objects.ts'
import { run } from '../../src/cli/run.ts'
import { newAgeKey, sealInSlices } from '../../src/lib/crypto/age-file.ts'
import { formatTime, SystemClock } from '../../src/lib/time/clock.ts'
import { lastStates, type StateSnapshot } from '../../src/manager/backups/last-states.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { resticFailure } from '../../src/worker/backups/restic-failure.ts'
import { indexedArchive } from '../support/image-archives.ts'
import { aCluster, aService } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'

t.setTimeout(300_000)

/** It must not be taken for a private key. */
const PASSWORD = 'AGE-SECRET-KEY-1 is how this password begins'
const clock = new SystemClock()
const nowMs = clock.wallMs()
const keys = await newStateKeys(PASSWORD)
const { cluster, socket, folder } = await serveApi(t)
const image = indexedArchive('app:1', [{ architecture: 'amd64', layers: ['other content'] }])

/** @param digit the snapshot's id repeats it */
function tags(digit: string, number: number, timeMs: number, writer = 'cluster'): StateSnapshot {
  const origin = { clusterId: 'cluster', writer, runId: `run${number}`, number }
  return { kind: 'state', id: digit.repeat(64), ...origin, timeMs, uses: [] }
}

async function sealedState(number: number, recipient: string, fields: Partial<Repository> = {}): Promise<Buffer> {
  const access = { address: '/old/place', id: 'repository', password: 'removed', environment: {} }
  const times = { startedAt: '', endedAt: '', history: '', fromIndex: 0, retries: 0 }
  const record: Repository = {
    ...{ kind: 'repository', id: REPOSITORY_ID, meta: aCluster().meta, access, keys },
    ...{ servedUntilMs: 0, succeededAt: '', ...fields },
    run: { id: `run${number}`, number, cause: 'user', hasFailed: false, steps: {}, ...times },
  }
  const archive = await packBackup({ index: number, objects: [aCluster({ id: 'cluster' }), record] }, clock)
  return sealInSlices(archive, recipient, clock)
}

const images = [
  { name: 'app:1', id: image.id, fingerprint: 'f'.repeat(25), snapshotId: 'image', isUnverified: true },
] as const
const recovery = {
  at: '',
  stateTakenAt: '',
  isRehearsal: false,
  writer: 'twin',
  ancestors: [],
  images: [],
  notices: [],
}
const [first, second] = [await sealedState(1, keys.recipient), await sealedState(2, keys.recipient, { images })]
const states = new Map([
  [tags('1', 1, nowMs), first],
  [tags('2', 2, nowMs + 2), second],
  [tags('3', 2, nowMs + 1, 'twin'), await sealedState(2, keys.recipient, { recovery })],
  // The others are what a worker can write: a state for another key, and real ones with other tags.
  [tags('a', 5, nowMs + 3), await sealedState(5, (await newAgeKey()).recipient)],
  [tags('b', 4, nowMs + 4), first],
  [tags('c', 1, nowMs + 5, 'unknown'), first],
  [tags('d', 2, nowMs + 86_400_000), second],
])

let damagedId = ''
/** what restic says at each read */
let complaint = ''
cluster.restic = () => ({
  open: async ({ addedPassword }) => ({ id: 'repository', isNew: false, ...(addedPassword && { keyId: 'added' }) }),
  probe: () => Promise.reject(repositoryError('REPOSITORY_PASSWORD', 'no key')),
  list: async () =>
    [...states.keys()].map((one) => ({ id: one.id, time: formatTime(one.timeMs), tags: tagsOf(one, one) })),
  fetchFile: async ({ repository, snapshotId, name }, output) => {
    if (complaint) throw resticFailure({ code: 1, complaints: [complaint] }, repository)
    const [, file = image.archive] = [...states].find(([{ id }]) => id === snapshotId) ?? []
    if (snapshotId === damagedId) throw repositoryError('REPOSITORY_DAMAGED', 'a bad pack')
    output.write(name === IDENTITY_FILE ? keys.sealedIdentity : file)
  },
})
cluster.restore = async (request) => {
  cluster.restored = request
  const defaults = { dataPathPort: 0, defaultAddressPools: [], subnetSize: 0, forceNewCluster: false }
  const nodeId = await cluster.init({ ...request, ...defaults, spec: {}, given: {} })
  for (const object of request.backup.objects)
    if (object.kind === 'repository') cluster.apply([{ kind: 'create', object }])
  return nodeId
}

async function recover(flags: string): Promise<{ readonly code: number; readonly output: string }> {
  writeFileSync(join(folder, 'key'), PASSWORD)
  const words = ['backup', 'recover', '/new/place', '--password-file', join(folder, 'key'), ...flags.split(' ')]
  let output = ''
  const stream = new PassThrough().on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  const code = await run(words, environment, { stdin: Readable.from([]), stdout: stream, stderr: stream, clock })
  return { code, output }
}

t.test('the user chooses among the clusters that have really written', async (t) => {
  const { code, output } = await recover('--at now')
  t.equal(code, 1)
  t.same(output.match(/(?<=--cluster )\w+/g), ['cluster', 'twin'])
  t.same(output.match(/(?<=skipped the state of \S+ \(snapshot )\w/g)?.sort(), ['a', 'b', 'c', 'd'])
  t.equal(cluster.restored, undefined)
})

t.test('a damaged index ends the recovery at once, and all advice works without a cluster', async (t) => {
  t.teardown(() => {
    complaint = ''
  })
  for (complaint of [
    'Fatal: load <index/07426a1495>: invalid data returned',
    'LoadRaw(<index/07426a1495>): invalid data returned',
  ]) {
    const { code, output } = await recover('--at now')
    t.match({ code, output }, { code: 1, output: /<index\/07426a1495>.*restic repair index.*restic rebuild-index/ })
    t.notMatch(output, /skipped|backup repair|password/)
  }
  complaint = 'Fatal: id 07426a14 not found in repository'
  const { output } = await recover('--at now')
  t.match(output, /skipped the state.*no usable state.*restic repair index/s)
  t.notMatch(output, /backup repair|password/)
})

t.test('a rehearsal adds no key, and a time or id without a state is refused', async (t) => {
  t.match(await recover('--at 11111111 --rehearsal'), { code: 1, output: 'a rehearsal adds none' })
  t.match(await recover('--at 99999999'), { code: 1, output: 'no state has this id' })
  t.match(await recover('--at 2020-01-01'), { code: 1, output: 'no state of that time' })
  t.match(await recover(`--cluster twin --at ${formatTime(nowMs)}`), {
    code: 1,
    output: /after its recovery: .* give --cluster cluster/,
  })
  t.match(await recover('--cluster none'), { code: 1, output: 'no state of that cluster' })
  t.equal(cluster.restored, undefined)
})

t.test("the newest real state is recovered, but a worker's image only on request and if it matches", async (t) => {
  const addresses = '--advertise-addr 10.0.0.9 --listen-addr 10.0.0.9:7 --data-path-addr 10.1.0.9'
  const { code, output } = await recover(`--cluster cluster --availability pause ${addresses}`)
  t.equal(code, 1)
  t.match(output, /swarm join --token .*app:1: only a worker had it/s)
  t.match(cluster.restored, { availability: 'pause', advertiseAddress: '10.0.0.9', backup: { index: 2 } })
  t.match(cluster.restored, { listenAddress: '10.0.0.9:7', dataPathAddress: '10.1.0.9' })
  t.match(requireRepository(cluster.store).access, {
    address: '/new/place',
    password: /^[0-9a-f]{64}$/,
    keyId: 'added',
  })
  t.notMatch(JSON.stringify(cluster.restored), PASSWORD)
  await cluster.leave()
  t.match(await recover('--at 22222222 --trust-workers'), { code: 1, output: 'app:1: its snapshot has another image' })
})

t.test('the recovered cluster remembers the damage that its recovery has met', async (t) => {
  await cluster.leave()
  damagedId = '2'.repeat(64)
  t.match(await recover('--cluster cluster'), { code: 0, output: 'run `swarmctl backup repair`' })
  t.match(requireRepository(cluster.store).damage, { message: 'a bad pack' })
})

t.test('the report waits until the node has told its host name', async (t) => {
  const restore = cluster.restore.bind(cluster)
  t.teardown(() => Object.assign(cluster, { restore }))
  cluster.restore = async (request) => {
    const nodeId = await restore(request)
    const describe = (description: { readonly Hostname?: string }) =>
      cluster.apply([updateTo({ ...cluster.store.get('node', nodeId)!, description })])
    for (const name of ['here', 'elsewhere']) {
      const service = aService(name)
      const TaskTemplate = { Placement: { Constraints: [`node.hostname==${name}`] } }
      cluster.apply([{ kind: 'create', object: { ...service, spec: { ...service.spec, TaskTemplate } } }])
    }
    describe({})
    setImmediate(() => describe({ Hostname: 'here' }))
    return nodeId
  }
  await cluster.leave()
  t.same((await recover('--at 11111111')).output.match(/\w+(?= needs a node)/g), ['elsewhere'])
})

t.test('a recovered cluster replaces its original, unless that has gone on', async (t) => {
  const ids = (...all: StateSnapshot[]): string =>
    lastStates(all)
      .map(({ id }) => id[0])
      .join('')
  const [before, recovered] = [tags('1', 1, 10), tags('2', 2, 20, 'new')]
  t.equal(ids(before, recovered), '2')
  t.equal(ids(before, recovered, tags('3', 2, 30)), '32')
  t.equal(ids(before, { ...recovered, clusterId: 'another' }), '21')
  t.equal(ids(tags('1', 1, 99), tags('2', 2, 11)), '2', 'the number of the run counts, not the clock')
})
