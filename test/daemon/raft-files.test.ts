// Takes every file of a manager's Raft log through each kind of damage, with the real LevelDB.

import { mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import t from 'tap'
import { repairMirrored, withCopy } from '../../src/daemon/identity/mirrored-file.ts'
import { RecordKeyFile } from '../../src/daemon/identity/record-key-file.ts'
import { RaftFiles } from '../../src/daemon/raft-files.ts'
import { setAside } from '../../src/lib/files/set-aside.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { isDamage } from '../../src/raft/damage.ts'
import { LevelRecordStore } from '../../src/raft/level-record-store.ts'
import { RaftNode } from '../../src/raft/raft-node.ts'
import { RaftStorage } from '../../src/raft/raft-storage.ts'
import { RecordCodec } from '../../src/raft/record-codec.ts'
import { NO_PEERS } from '../raft/proposer.ts'
import { TextList } from '../raft/simulated-cluster.ts'
import { DAMAGES, damageFile, filesBelow } from '../support/file-damage.ts'
import { quickOrFull, quickTest } from '../support/soak.ts'

type Files = ReadonlyMap<string, Buffer>

const SHARES = quickOrFull([0.1, 0.99], [0, 0.1, 0.3, 0.5, 0.7, 0.9, 0.99, 1])
const WRITES = Array.from({ length: 70 }, (_, n) => `write ${n} `.repeat(5))

t.setTimeout(0) // each case syncs a real disk, and a busy machine is no failure

const clock = new SystemClock()
const random = new SystemRandom()
const directory = t.testdir()
const files = new RaftFiles({ directory, identityFile: { unlockKey: undefined }, clock, random, log: silentLog })

/** Runs the only member `id` until it has written `texts`. @returns its state */
async function run(id: string, texts: readonly string[], how?: 'bootstrap' | 'anew'): Promise<readonly string[]> {
  await files.requireUsable(id)
  const { ring } = await new RecordKeyFile(directory, random, clock).load(undefined)
  const records = new LevelRecordStore(join(directory, 'raft'), undefined, id)
  const storage = new RaftStorage({ records, codec: new RecordCodec({ keys: ring, random }), clock })
  const stateMachine = new TextList()
  const config = { snapshotInterval: 20, keepEntries: 3 }
  const parts = { storage, stateMachine, transport: NO_PEERS, clock, random, log: silentLog, config }
  const node = new RaftNode({ id, hasJoined: true, ...parts })
  const member = { id, address: '127.0.0.1:1' }
  if (how === 'bootstrap') await node.bootstrap(member)
  if (how === 'anew') await node.beginAnew(member, () => {})
  const leads = new Promise((resolve) => node.subscribe(({ kind }) => kind === 'leadership' && resolve(kind)))
  const stop = new AbortController()
  const ended = node.run({ signal: stop.signal })
  await Promise.race([leads, ended])
  node.keepSnapshots(1)
  for (const text of texts) await node.propose(Buffer.from(text))
  stop.abort()
  await ended
  return stateMachine.texts
}

async function lay(content: Files): Promise<void> {
  for (const name of await readdir(directory)) await rm(join(directory, name), { recursive: true })
  for (const [name, bytes] of content) {
    await mkdir(dirname(join(directory, name)), { recursive: true })
    await writeFile(join(directory, name), bytes)
  }
}

async function setAsideFiles(): Promise<Files> {
  const folders = (await readdir(directory)).filter((name) => name.startsWith('damaged-'))
  return await filesBelow(join(directory, folders[0] ?? 'none'))
}

function isSame(a: Files, b: Files): boolean {
  return a.size === b.size && [...a].every(([name, bytes]) => b.get(name)?.equals(bytes))
}

// Each start turns the last write-ahead log into a table, so the snapshots are in tables and the newest entries in the log.
await run('a', WRITES.slice(0, 30), 'bootstrap')
await run('a', WRITES.slice(30, 62))
const older = await filesBelow(directory)
await run('a', WRITES.slice(62))
const whole = await filesBelow(directory)
const newestLog = [...whole.keys()].findLast((name) => name.endsWith('.log'))!

/** The file of the same kind before the last start: logs and manifests get a new name at each start. */
function olderFile(name: string): Buffer | undefined {
  const kindOf = (path: string): string => (path.endsWith('.ldb') ? path : path.replace(/\d+/, ''))
  return [...older].find(([other]) => kindOf(other) === kindOf(name))?.[1]
}

for (const name of whole.keys()) {
  if (name.startsWith('raft.key')) continue
  t.test(`after damage to ${name}, a start has every write or changes nothing`, async (t) => {
    for (const damage of DAMAGES) {
      for (const share of damage === 'cut short' || damage === 'a wrong byte' ? SHARES : [0]) {
        const what = `${damage} at ${share}`
        await lay(whole)
        await damageFile(join(directory, name), damage, olderFile(name), share)
        const before = await filesBelow(directory)
        const started = await run('a', []).catch((error: unknown) =>
          isDamage(error) ? undefined : Promise.reject(error),
        )
        if (started) {
          t.strictSame(started, WRITES, what)
          continue
        }
        t.ok(isSame(await filesBelow(directory), before), `${what}: refused and unchanged`)
        if (!(await files.canSalvage())) {
          t.match(name, /\.ldb$/, `${what}: only a table can take the snapshots with it`)
          await t.rejects(files.salvage('a'), { code: 'FAILED_PRECONDITION' })
          t.ok(isSame(await filesBelow(directory), before))
          continue
        }
        await files.salvage('a')
        const kept = await setAsideFiles()
        t.ok(isSame(kept, new Map([...before].filter(([file]) => !file.startsWith('raft.key.')))), `${what}: set aside`)
        const saved = await run('b', [], 'anew')
        t.strictSame(
          saved,
          WRITES.slice(0, /CURRENT|MANIFEST/.test(name) ? undefined : saved.length),
          `${what}: no gap`,
        )
      }
    }
  })
}

quickTest(
  'the readable part has all entries before a wrong byte, and the old member cannot start from it',
  async (t) => {
    await lay(whole)
    await damageFile(join(directory, newestLog), 'a wrong byte', undefined, 0.97)
    await files.salvage('a')
    await t.rejects(run('a', []), { code: 'RAFT_STATE_LOST', message: /only the readable part/ })
    t.strictSame(await run('b', [], 'anew'), WRITES.slice(0, -1))
    t.strictSame(await run('b', []), WRITES.slice(0, -1))
  },
)

quickTest('a member whose whole log is gone or older does not start', async (t) => {
  const isLog = (name: string): boolean => name.startsWith('raft/')
  const mark = [...whole].filter(([name]) => !isLog(name))
  await lay(new Map([...[...older].filter(([name]) => isLog(name)), ...mark]))
  await t.rejects(run('a', []), { code: 'RAFT_STATE_LOST', message: /\.log is missing/ })
  await lay(new Map(mark.filter(([name]) => name !== 'raft.synced')))
  await t.rejects(run('a', []), { code: 'RAFT_STATE_LOST', message: /its log is missing/ })
})

quickTest("a log without its key or its member's id is damage, and no new key is made", async (t) => {
  await lay(whole)
  await t.rejects(files.requireUsable(''), { code: 'RAFT_STATE_LOST', message: /membership.json is older/ })
  await new RecordKeyFile(directory, random, clock).remove()
  const before = await filesBelow(directory)
  await t.rejects(run('a', []), { code: 'RAFT_STATE_LOST', message: /raft.key is missing/ })
  t.notOk(await files.canSalvage())
  t.ok(isSame(await filesBelow(directory), before))
})

quickTest('a damaged key is not called missing', async (t) => {
  await lay(whole)
  const folder = await setAside(withCopy(join(directory, 'raft.key')), 1)
  await t.rejects(run('a', []), { code: 'RAFT_STATE_LOST', message: `a damaged one was set aside in ${folder}` })
})

quickTest('a key that an old file without a checksum has replaced is taken back', async (t) => {
  const keyFile = new RecordKeyFile(directory, random, clock)
  const failedStart = (): Promise<unknown> => run('a', []).catch((error: unknown) => error)
  await lay(whole)
  for (const id of ['old', 'older']) {
    await writeFile(keyFile.path, `${id}:${Buffer.alloc(32).toString('base64')}\n`)
    await repairMirrored(keyFile, clock, silentLog)
  }
  const error = await failedStart()
  t.match(error, { code: 'RAFT_KEY_UNKNOWN' })
  t.ok(await files.recoverKey(error))
  await repairMirrored(keyFile, clock, silentLog)
  t.strictSame(await run('a', []), WRITES)

  await lay(whole)
  await damageFile(keyFile.path, 'a wrong byte', undefined, 0.5)
  await setAside([keyFile.path], 1)
  await keyFile.write({ current: keyFile.newKey() }, [])
  t.notOk(await files.recoverKey(await failedStart()), 'not from a damaged file')
})
