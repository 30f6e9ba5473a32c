// The driver of restic against real stores of each kind, with Debian's restic and a recent one.
// A run takes one restic for each case, and two of the damaged packs (sampler.ts).

import { randomBytes } from 'node:crypto'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { createServer, type IncomingMessage, request } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { must } from '../../../lab/run.ts'
import type { KnownRepository, RepositoryAccess } from '../../../src/api/backups/repository-access.ts'
import { parseSnapshot, tagsOf } from '../../../src/api/backups/snapshot-tags.ts'
import { errorCode, errorMessage } from '../../../src/lib/errors.ts'
import { SystemRandom } from '../../../src/lib/random.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { type NewSnapshot, ResticRepository } from '../../../src/worker/backups/restic-repository.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import {
  type BackupStore,
  NEW_RESTIC,
  OWN_NETWORK,
  STORE_PASSWORD,
  startAppendOnlyStore,
  startS3Store,
  startSftpStore,
  WITHOUT_S3,
} from '../../support/backup-stores.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'
import { sampler } from '../support/sampler.ts'

enterOwnNetwork()

const root = mkdtempSync(join(tmpdir(), 'swarmctl-e2e-stores-'))
t.teardown(() => rmSync(root, { recursive: true }))
const { signal } = new AbortController()
const NODE_PASSWORD = 'password-of-the-nodes'
const TIME_MS = Date.UTC(2026, 2, 1, 12, 0, 0, 250)
const ORIGIN = { clusterId: 'c1', writer: 'c1', runId: 'r1', number: 7 }
const SUBJECT = {
  kind: 'volume',
  ...{ name: 'shop_data', line: 'l1', stack: 'shop', service: 'shop_db', slot: 1, node: 'n1' },
  ...{ labels: { 'a=b, c': ' ä,"%' }, sizeBytes: 3, isEmpty: false },
} as const
const SECRETS = new RegExp(`${NODE_PASSWORD}|${STORE_PASSWORD}|lab-secret-key|lab-rest-password|PRIVATE KEY`)

const folder = (): string => mkdtempSync(join(root, 'x'))

function driver(timeoutMs = 120_000): ResticRepository {
  const cache = folder()
  return new ResticRepository({
    runDirectory: '/run/backups',
    cacheDirectory: async () => cache,
    timeouts: { answerMs: timeoutMs, transferMs: timeoutMs },
    clock: new SystemClock(),
    random: new SystemRandom(),
  })
}

async function init(access: RepositoryAccess): Promise<KnownRepository> {
  const command = { kind: 'open-repository', access, creates: true, addedPassword: NODE_PASSWORD } as const
  const { id, keyId, sshHostKeys } = await driver().open(command, signal)
  return { ...access, password: NODE_PASSWORD, id, keyId, sshHostKeys }
}

function snapshotOf(content: Buffer | PassThrough): NewSnapshot {
  const about = { host: SUBJECT.name, tags: tagsOf(ORIGIN, SUBJECT), timeMs: TIME_MS }
  if (content instanceof PassThrough) return { ...about, source: { input: content, name: 'stream' } }
  const directory = folder()
  mkdirSync(join(directory, 'data'))
  writeFileSync(join(directory, 'data/file'), content)
  return { ...about, source: { directory, names: ['data'] } }
}

async function fails(t: Test, code: string, what: string, work: Promise<unknown>): Promise<void> {
  const error = await work.then(
    () => 'no error',
    (thrown: unknown) => thrown,
  )
  t.equal(errorCode(error), code, `${what}: ${errorMessage(error)}`)
  t.notMatch(errorMessage(error), SECRETS)
}

const opening = (access: RepositoryAccess) => driver(20_000).open({ kind: 'open-repository', access }, signal)
const listed = (repository: KnownRepository) => driver().list({ kind: 'list-snapshots', repository }, signal)
const locks = (repository: KnownRepository) => driver().locks({ kind: 'list-locks', repository }, signal)

/** Starts a backup that waits for its input, and resolves when it has its lock. */
async function unfinished(repository: KnownRepository, stop = signal, timeoutMs?: number) {
  const input = new PassThrough()
  const saving = driver(timeoutMs).save(repository, snapshotOf(input), stop)
  saving.catch(() => {})
  await new Promise((written) => input.write(randomBytes(1024 * 1024), written))
  await waitFor('restic has its lock', async () => (await locks(repository)).length > 0, 120_000)
  return { input, saving }
}

/** @returns the repository, and the id of its one snapshot */
async function storesAndReturns(t: Test, access: RepositoryAccess): Promise<readonly [KnownRepository, string]> {
  await fails(t, 'REPOSITORY_MISSING', 'before init', opening(access))
  const repository = await init(access)
  await fails(t, 'REPOSITORY_PASSWORD', 'a wrong password', init({ ...access, password: 'not the right one' }))
  const content = randomBytes(3 * 1024 * 1024)
  const { snapshotId } = await driver().save(repository, snapshotOf(content), signal)
  t.same((await listed(repository)).map(parseSnapshot), [{ id: snapshotId, timeMs: TIME_MS, ...ORIGIN, ...SUBJECT }])
  const target = folder()
  await driver().restore({ repository, snapshotId }, target, () => {}, signal)
  t.ok(readFileSync(join(target, 'data/file')).equals(content), 'the file comes back')
  t.same(readdirSync('/run/backups').length, 0, 'no file with a secret is left')
  return [repository, snapshotId]
}

async function plainResticRestores(t: Test, store: BackupStore): Promise<void> {
  const target = folder()
  t.equal((await store.restic('restore', 'latest', '--host', SUBJECT.name, '--target', target)).code, 0)
  t.same(
    readdirSync(target, { recursive: true }),
    ['data', 'data/file'],
    "plain restic and the user's password are enough",
  )
}

async function forgets(t: Test, repository: KnownRepository, id: string): Promise<void> {
  await driver().forget({ kind: 'forget-snapshots', repository, ids: [id] }, signal)
  await driver().prune({ kind: 'prune-repository', repository }, signal)
  t.same(await listed(repository), [])
}

async function started(t: Test, start: typeof startS3Store): Promise<BackupStore> {
  const store = await start(OWN_NETWORK, folder())
  t.teardown(() => store.kill())
  return store
}

async function inFolder(t: Test): Promise<void> {
  const access = { address: join(folder(), 'new'), password: STORE_PASSWORD, environment: {} }
  const [repository, id] = await storesAndReturns(t, access)
  const other = await init({ ...access, address: folder() })
  const save = (to: KnownRepository) => driver().save(to, snapshotOf(Buffer.from('x')), signal)
  await fails(
    t,
    'REPOSITORY_OTHER',
    'a swapped store',
    save({ ...repository, address: other.address, password: 'its own key' }),
  )
  await fails(t, 'REPOSITORY_OTHER', "a swapped store with the user's password", save({ ...access, id: other.id }))
  await fails(t, 'REPOSITORY_MISSING', 'a folder that this node lacks', save({ ...repository, address: folder() }))
  await fails(t, 'REPOSITORY_DENIED', 'a rehearsal', save({ ...repository, isReadOnly: true }))
  const restore = (snapshotId: string) => driver().restore({ repository, snapshotId }, folder(), () => {}, signal)
  await fails(t, 'SNAPSHOT_MISSING', 'an unknown snapshot', restore('a'.repeat(64)))

  // No process, not even root's, can read the start of its own memory.
  const unreadable = {
    ...snapshotOf(Buffer.from('x')),
    source: { directory: `/proc/${process.pid}`, names: ['mem', 'comm'] },
  }
  await fails(t, 'SNAPSHOT_INCOMPLETE', 'an unreadable file', driver().save(repository, unreadable, signal))
  const cut = await unfinished(repository)
  t.notMatch(await must(['sh', '-c', 'cat /proc/[0-9]*/cmdline || :']), SECRETS, 'no command line has a secret')
  await fails(
    t,
    'REPOSITORY_LOCKED',
    'a prune beside a backup',
    driver().prune({ kind: 'prune-repository', repository }, signal),
  )
  cut.input.destroy()
  await t.rejects(cut.saving, 'an input that is cut off')
  t.same([(await listed(repository)).length, await locks(repository)], [1, []], 'neither leaves a snapshot or a lock')

  const killed = await unfinished(repository)
  const unlock = () => driver().unlock({ kind: 'unlock-repository', repository, all: false }, signal)
  await unlock()
  t.equal((await locks(repository)).length, 1, 'a live lock stays')
  process.kill(Number(await must(['pgrep', '--parent', String(process.pid), '--exact', 'restic'])), 'SIGKILL')
  await fails(t, 'RESTIC_FAILED', 'a killed restic', killed.saving)
  await unlock()
  t.same(await locks(repository), [], 'its lock goes')

  const check = () => driver().check({ kind: 'check-repository', repository, part: 1, parts: 1 }, signal)
  await check()
  await must(['sh', '-c', `find ${access.address}/data -size +1000k -exec sh -c 'echo damage 1<>"$0"' {} ';'`])
  await fails(t, 'REPOSITORY_DAMAGED', 'a check of damaged data', check())
  await fails(t, 'REPOSITORY_DAMAGED', 'a restore of damaged data', restore(id))
}

const DAMAGES: Readonly<Record<string, (pack: string) => void>> = {
  rotten: (pack) => writeFileSync(pack, readFileSync(pack).fill(0, 2_000_000, 2_000_010)),
  truncated: (pack) => truncateSync(pack, 2_000_000),
  missing: (pack) => rmSync(pack),
}

function largePack(repository: string): string {
  const data = join(repository, 'data')
  const packs = readdirSync(data, { recursive: true }).map((name) => join(data, String(name)))
  return packs.find((pack) => statSync(pack).size > 3_000_000)!
}

/** SeaweedFS also serves its buckets as files, without a login. */
async function rotInS3(): Promise<void> {
  const curl = (path: string, ...flags: readonly string[]) =>
    must(['curl', '-sSf', '--noproxy', '*', ...flags, `http://127.0.0.1:8888${path}`])
  const entries = async (path: string): Promise<readonly { FullPath: string; FileSize: number }[]> =>
    JSON.parse(await curl(`${path}/`, '-H', 'Accept: application/json')).Entries ?? []
  for (const { FullPath } of await entries('/buckets/shop/data')) {
    const pack = (await entries(FullPath)).find(({ FileSize }) => FileSize > 3_000_000)
    if (!pack) continue
    const file = join(folder(), 'pack')
    await curl(pack.FullPath, '-o', file)
    DAMAGES.rotten!(file)
    await curl(pack.FullPath, '-T', file)
  }
}

async function repairs(t: Test, access: RepositoryAccess, damage: () => Promise<void>): Promise<void> {
  const repository = await init(access)
  const restic = driver()
  const snapshot = snapshotOf(Buffer.from('whole'))
  const files = join((snapshot.source as { readonly directory: string }).directory, 'data')
  const save = async () => (await restic.save({ ...repository, isDamaged: true }, snapshot, signal)).snapshotId
  const restored = async (snapshotId: string, isPartial: boolean): Promise<readonly string[]> => {
    const target = folder()
    await restic.restore({ repository, snapshotId, isPartial }, target, () => {}, signal)
    t.equal(readFileSync(join(target, 'data/file'), 'utf8'), 'whole')
    return readdirSync(join(target, 'data')).sort()
  }
  const broken = () => restic.broken({ kind: 'list-broken-snapshots', repository }, signal)
  await save()
  writeFileSync(join(files, 'timeout: [1]'), randomBytes(4_000_000))
  const id = await save()
  await damage()
  await fails(t, 'REPOSITORY_DAMAGED', 'a restore', restored(id, false))
  t.same(await restored(id, true), ['file', 'timeout: [1].damaged'])
  await restic.repair({ kind: 'repair-repository', repository }, signal)
  t.same(await broken(), [id])
  t.same(await restored(id, true), ['file', 'timeout: [1].damaged'], 'also when the index lacks the data')
  await save()
  t.same(
    [await broken(), await restored(id, false)],
    [[], ['file', 'timeout: [1]']],
    'a backup mends the earlier snapshot',
  )
}

async function checksPacks(t: Test): Promise<void> {
  const repository = await init({ address: folder(), password: STORE_PASSWORD, environment: {} })
  const restic = driver()
  await restic.save(repository, snapshotOf(randomBytes(4_000_000)), signal)
  const check = () => restic.check({ kind: 'check-repository', repository, parts: 1 }, signal)
  const pack = largePack(repository.address)
  const whole = readFileSync(pack)
  for (const how of ['truncated', 'missing']) {
    await check()
    DAMAGES[how]!(pack)
    await t.rejects(check(), { code: 'REPOSITORY_DAMAGED', message: /\(pack \w+: / }, how)
    writeFileSync(pack, whole)
  }
}

async function withRottenSnapshot(t: Test): Promise<void> {
  const repository = await init({ address: folder(), password: STORE_PASSWORD, environment: {} })
  const { snapshotId } = await driver().save(repository, snapshotOf(Buffer.from('whole')), signal)
  const file = join(repository.address, 'snapshots', snapshotId)
  writeFileSync(file, readFileSync(file).fill(0, 50, 60))
  const restoring = driver().restore({ repository, snapshotId, isPartial: true }, folder(), () => {}, signal)
  await t.rejects(restoring, { code: 'REPOSITORY_DAMAGED', message: /nothing of this snapshot is readable.*--forget/ })
}

async function withKeys(t: Test): Promise<void> {
  const access = { address: folder(), password: STORE_PASSWORD, environment: {} }
  const repository = await init(access)
  const restic = driver()
  const keys = (before?: string) => restic.keys({ kind: 'list-keys', repository, ...(before && { before }) }, signal)
  const command = { kind: 'open-repository', access, namesKey: true, addedPassword: 'next', isForUser: true } as const
  const { passwordKeyId = '', keyId = '' } = await restic.open(command, signal)
  t.same(await keys(repository.keyId), [passwordKeyId])
  const ofUsers = await restic.keys({ kind: 'list-keys', repository, ofUsers: true }, signal)
  t.same(ofUsers.toSorted(), [passwordKeyId, keyId].sort())
  await restic.removeKey({ kind: 'remove-key', repository, id: passwordKeyId }, signal)
  t.same((await keys()).toSorted(), [repository.keyId ?? '', keyId].sort())
  await fails(t, 'REPOSITORY_PASSWORD', 'the old password', opening(access))
  rmSync(join(access.address, 'keys', repository.keyId ?? ''))
  await fails(t, 'REPOSITORY_OTHER', "without the nodes' key", listed(repository))
}

async function inS3(t: Test): Promise<void> {
  const store = await started(t, startS3Store)
  const { access } = store
  const [repository, id] = await storesAndReturns(t, access)
  await plainResticRestores(t, store)
  const environment = { ...access.environment, AWS_SECRET_ACCESS_KEY: 'another-key' }
  await fails(t, 'REPOSITORY_DENIED', 'a wrong key', opening({ ...access, environment }))
  const revoked = { ...access.environment, AWS_ACCESS_KEY_ID: 'revoked' }
  await fails(t, 'REPOSITORY_DENIED', 'a revoked key', listed({ ...repository, environment: revoked }))
  await fails(t, 'REPOSITORY_UNREACHABLE', 'an unknown CA', opening({ ...access, caCertificate: undefined }))
  await forgets(t, repository, id)
  const { input, saving } = await unfinished(repository, signal, 5_000)
  store.freeze()
  input.end()
  await fails(t, 'REPOSITORY_UNREACHABLE', 'a store that hangs', saving)
  await store.kill()
  await fails(t, 'REPOSITORY_UNREACHABLE', 'a closed port', opening(access))
}

async function overSftp(t: Test): Promise<void> {
  const store = await started(t, startSftpStore)
  const [repository, id] = await storesAndReturns(t, store.access)
  await plainResticRestores(t, store)
  const stranger = join(folder(), 'key')
  await must(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', stranger])
  const sshHostKeys = `${repository.sshHostKeys?.split(' ')[0]} ${readFileSync(`${stranger}.pub`, 'utf8')}`
  await fails(t, 'REPOSITORY_UNREACHABLE', 'another host key', listed({ ...repository, sshHostKeys }))
  await fails(t, 'REPOSITORY_DENIED', 'a wrong key', listed({ ...repository, sshKey: readFileSync(stranger, 'utf8') }))
  await forgets(t, repository, id)
  const { input, saving } = await unfinished(repository, signal, 20_000)
  await store.kill()
  input.end()
  await fails(t, 'REPOSITORY_UNREACHABLE', 'a killed store', saving)
  await store.start()
  await driver().save(repository, snapshotOf(Buffer.from('x')), signal)
  t.equal((await listed(repository)).length, 1, 'the next backup works beside the lock that is left')
}

async function appendOnly(t: Test): Promise<void> {
  const store = await started(t, startAppendOnlyStore)
  const [, user = '', password = ''] = /\/\/(.*):(.*)@/.exec(store.access.address) ?? []
  const address = store.access.address.replace(`${user}:${password}@`, '')
  const access = {
    ...store.access,
    address,
    environment: { RESTIC_REST_USERNAME: user, RESTIC_REST_PASSWORD: password },
  }
  const [repository, id] = await storesAndReturns(t, access)
  await plainResticRestores(t, store)
  await fails(t, 'REPOSITORY_DENIED', 'no login', opening({ ...access, environment: {} }))
  await fails(t, 'REPOSITORY_APPEND_ONLY', 'forget', forgets(t, repository, id))
  t.same([(await listed(repository)).length, await locks(repository)], [1, []])
}

async function onSmallDisk(t: Test): Promise<void> {
  const disk = folder()
  await must(['mount', '-t', 'tmpfs', '-o', 'size=4M', 'tmpfs', disk])
  t.teardown(() => must(['umount', disk]))
  const repository = await init({ address: disk, password: STORE_PASSWORD, environment: {} })
  const save = (bytes: number) => driver().save(repository, snapshotOf(randomBytes(bytes)), signal)
  await fails(t, 'REPOSITORY_FULL', 'a full store', save(8 * 1024 * 1024))
  t.same([await listed(repository), await locks(repository)], [[], []])
  await t.resolves(save(1024), 'what fits is still stored')
}

async function keepingLocks(t: Test): Promise<void> {
  const store = await started(t, startAppendOnlyStore)
  const proxy = createServer((incoming, response) => {
    const { method, url: path, headers } = incoming
    if (method === 'DELETE') return void response.writeHead(403).end()
    const pass = (answer: IncomingMessage) => answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))
    incoming.pipe(request({ host: '127.0.0.1', port: 8000, method, path, headers, agent: false }, pass))
  }).listen(8001, '127.0.0.1')
  t.teardown(() => void proxy.close())
  const repository = await init({ ...store.access, address: store.access.address.replace(':8000', ':8001') })
  const save = () => driver().save(repository, snapshotOf(Buffer.from('x')), signal)
  await fails(t, 'REPOSITORY_APPEND_ONLY', 'forget', forgets(t, repository, (await save()).snapshotId))
  const { snapshotId } = await save() // an exclusive lock would prevent it
  const before = await locks(repository)
  await opening({ ...repository, isReadOnly: true })
  await listed(repository)
  await driver().restore({ repository, snapshotId }, folder(), () => {}, signal)
  await driver().fetchFile({ kind: 'fetch-file', repository, snapshotId, name: 'data/file' }, new PassThrough(), signal)
  await driver().check({ kind: 'check-repository', repository, part: 1, parts: 1 }, signal)
  t.same((await locks(repository)).toSorted(), before.toSorted(), 'commands that read take no lock')
}

const someOf = sampler(t)
const { PATH } = process.env
const RESTICS = [
  ["Debian's restic", PATH],
  ['a recent restic', NEW_RESTIC && `${dirname(NEW_RESTIC)}:${PATH}`],
] as const

function withRestic(title: string, body: (t: Test) => Promise<void>, skip: string | boolean = false): void {
  for (const [name, path] of someOf(RESTICS)) {
    const options = { skip: skip || (!path && 'it comes from conda-forge'), timeout: 600_000 }
    t.test(`${title}, with ${name}`, options, (t) => {
      process.env.PATH = path
      return body(t)
    })
  }
}

t.setTimeout(3_600_000)
withRestic('a folder', inFolder)
withRestic('keys', withKeys)
withRestic('a rotten snapshot', withRottenSnapshot)
withRestic('a check without data', checksPacks)
for (const [how, damage] of someOf(Object.entries(DAMAGES)))
  withRestic(`a ${how} pack`, (t) => {
    const address = folder()
    return repairs(t, { address, password: STORE_PASSWORD, environment: {} }, async () => damage(largePack(address)))
  })
const remote = someOf(['SFTP', 'S3'])
if (remote.includes('SFTP'))
  withRestic('a rotten pack over SFTP', async (t) => {
    const { access } = await started(t, startSftpStore)
    await repairs(t, access, async () => DAMAGES.rotten!(largePack(access.address.replace(/^sftp:\/\/[^/]*\//, ''))))
  })
if (remote.includes('S3'))
  withRestic(
    'a rotten pack in S3',
    async (t) => repairs(t, (await started(t, startS3Store)).access, rotInS3),
    WITHOUT_S3,
  )
withRestic('S3', inS3, WITHOUT_S3)
withRestic('SFTP', overSftp)
withRestic('an append-only store', appendOnly)
withRestic('a store that keeps locks too', keepingLocks)
withRestic('a full store', onSmallDisk)
