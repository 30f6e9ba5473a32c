// A node's identity, membership and keys survive any damage of one file, and the files of older versions stay valid.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { ClearKeys } from '../../src/daemon/identity/clear-keys.ts'
import { IdentityFile } from '../../src/daemon/identity/identity-file.ts'
import { MembershipFile, newMembership } from '../../src/daemon/identity/membership-file.ts'
import { RecordKeyFile } from '../../src/daemon/identity/record-key-file.ts'
import { openNodeFiles } from '../../src/daemon/node-files.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { TestAuthority } from '../support/credentials.ts'
import { DAMAGES, damageFile, filesBelow } from '../support/file-damage.ts'

const ADDRESSES = { listen: '0.0.0.0:2377', advertise: '10.0.0.1:2377', dataPath: '' }

t.setTimeout(0) // each case syncs a real disk, and a busy machine is no failure

const authority = new TestAuthority()
const random = new SystemRandom()

/** A worker that has become a manager. */
async function promoted(t: Test, unlockKey?: Uint8Array) {
  const directory = t.testdir()
  const clock = new VirtualClock()
  const files = {
    identityFile: new IdentityFile(directory, random, clock),
    membershipFile: new MembershipFile(directory, clock),
    recordKeyFile: new RecordKeyFile(directory, random, clock),
  }
  const write = async (role: 'worker' | 'manager', raftId: string): Promise<void> => {
    await files.identityFile.save(authority.credentials({ role }))
    await files.membershipFile.write(newMembership(ADDRESSES, [], raftId))
    const ring = { current: files.recordKeyFile.newKey(), previous: [files.recordKeyFile.newKey()] }
    await files.recordKeyFile.write(ring, unlockKey ? [unlockKey] : [])
  }
  await write('worker', '')
  const older = await filesBelow(directory)
  await write('manager', 'node-1')
  await files.identityFile.seal(unlockKey)
  const open = () => openNodeFiles(files, clock, silentLog)
  const contents = async () => [
    (await open()).kind,
    await files.identityFile.load(unlockKey),
    await files.membershipFile.read(),
    await files.recordKeyFile.load(unlockKey),
  ]
  return { directory, files, older, open, contents, clock }
}

for (const [name, unlockKey] of Object.entries({ clear: undefined, locked: random.bytes(32) })) {
  t.test(`each damage of one ${name} file is repaired, wherever it is`, async (t) => {
    const { directory, older, contents } = await promoted(t, unlockKey)
    const expected = await contents()
    for (const file of (await filesBelow(directory)).keys()) {
      for (const damage of DAMAGES) {
        const shares = damage === 'cut short' || damage === 'a wrong byte' ? [0, 0.01, 0.1, 0.3, 0.5, 0.8, 0.99] : [0]
        for (const share of shares) {
          await damageFile(join(directory, file), damage, older.get(file), share)
          t.strictSame(await contents(), expected, `${file}: ${damage} at ${share}`)
        }
      }
    }
  })
}

t.test('the key of an earlier membership does not replace the present one', async (t) => {
  const { directory, files, older, open, clock } = await promoted(t)
  const { recordKeyFile } = files
  await recordKeyFile.remove()
  await clock.advance(5)
  const keys = await recordKeyFile.load(undefined)
  await damageFile(recordKeyFile.path, 'older', older.get('raft.key'))
  await open()
  t.strictSame((await recordKeyFile.load(undefined)).ring.current, keys.ring.current)

  const good = readFileSync(recordKeyFile.path)
  writeFileSync(recordKeyFile.path, `old:${Buffer.alloc(32).toString('base64')}\n`)
  await open()
  t.ok(
    [...(await filesBelow(directory)).values()].some((bytes) => good.equals(bytes)),
    'it is kept, if the other one has no serial number',
  )
})

t.test('folders that were set aside with unsealed keys are found', async (t) => {
  const { directory, files, open } = await promoted(t)
  const keys = new ClearKeys(directory)
  t.same(keys.folders(), [])
  await damageFile(files.recordKeyFile.path, 'a wrong byte', undefined, 0.9)
  await open()
  t.same(keys.folders(), [], 'the directory is not read each time')
  keys.searchAgain()
  const found = keys.folders()
  t.match(found, [/damaged-\d+$/])
  rmSync(found[0]!, { recursive: true })
  t.same(keys.folders(), [], 'until the user removes them')
})

t.test('if a file and its copy are damaged, both stay, and the advice deletes nothing', async (t) => {
  for (const name of ['identity.json', 'membership.json']) {
    for (const damage of DAMAGES.filter((one) => one !== 'older')) {
      const { directory, open } = await promoted(t)
      for (const file of [name, `${name}.copy`]) await damageFile(join(directory, file), damage, undefined)
      const before = await filesBelow(directory)
      t.match(await open(), { kind: 'damaged', message: new RegExp(`${name}.*put it back.*join-token.*--from-backup`) })
      t.strictSame(await filesBelow(directory), before)
    }
  }
})

t.test('what an older version has written counts, and a newer format is no damage', async (t) => {
  const { files, open } = await promoted(t)
  const { path } = files.membershipFile
  const rewrite = (change: object): void =>
    writeFileSync(path, JSON.stringify({ format: 1, ...JSON.parse(readFileSync(path, 'utf8')), ...change }, null, 2))
  rewrite({ raftId: 'node-2' })
  t.match(await open(), { membership: { raftId: 'node-2' } })
  await damageFile(path, 'missing', undefined)
  t.match(await open(), { membership: { raftId: 'node-2' } }, 'the copy has followed')
  rewrite({ format: 2 })
  await t.rejects(open(), /has a format that this version of swarmd does not know/)
})

t.test('the membership follows the managers, for a worker that loses its storage', async (t) => {
  const { files, open } = await promoted(t)
  const managers = [{ nodeId: 'new', address: '10.0.0.9:2377' }]
  await files.membershipFile.noteManagers(managers)
  await files.membershipFile.noteManagers([])
  t.match(await open(), { membership: { raftId: 'node-1', managers } })
})
