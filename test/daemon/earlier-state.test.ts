// What `swarm init`, `join` and a restore do with the files of an earlier membership.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import t, { type Test } from 'tap'
import { EarlierState } from '../../src/daemon/earlier-state.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

type Files = Readonly<Record<string, string>>

const WORKER: Files = { 'membership.json': 'old', 'worker/CURRENT': 'tasks', 'logs/a': 'lines' }
const MANAGER: Files = { ...WORKER, 'raft/CURRENT': 'log', 'raft.key': 'key' }
const NEW: Files = { 'identity.json': 'new', 'membership.json': 'new', 'raft/000003.log': 'new', 'raft.key': 'new' }

function machine(t: Test, files: Files) {
  const directory = join(t.testdir(), 'swarm')
  const at = (name: string): string => join(directory, name)
  const write = (some: Files): void => {
    for (const [name, text] of Object.entries(some)) {
      mkdirSync(dirname(at(name)), { recursive: true })
      writeFileSync(at(name), text)
    }
  }
  const read = (): Files => {
    const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
    const nameOf = (path: string): string => relative(directory, path).replace(/^earlier-\d+/, 'earlier')
    return Object.fromEntries(paths.map((path) => [nameOf(path), readFileSync(path, 'utf8')]))
  }
  write(files)
  const earlier = new EarlierState({
    directory,
    raftLog: at('raft'),
    raftKey: at('raft.key'),
    nodeFiles: [at('identity.json'), at('membership.json')],
    clock: new SystemClock(),
    log: silentLog,
  })
  return { earlier, directory, write, read }
}

t.test('a Raft log refuses a new cluster, and the message names the missing file', async (t) => {
  await t.rejects(machine(t, MANAGER).earlier.refuseRaftLog(), {
    code: 'SWARM_EXISTS',
    message: /has the Raft log of a swarm, but identity.json is missing/,
  })
})

for (const [role, files] of Object.entries({ worker: WORKER, manager: MANAGER })) {
  t.test(`a failed node leaves the files of an earlier ${role} as they were`, async (t) => {
    const { earlier, write, read } = machine(t, files)
    const { putBack } = await earlier.setAside()
    write({ ...NEW, reserve: '' })
    await putBack()
    t.strictSame(read(), files)
  })
}

t.test('a failed node leaves nothing on a new machine', async (t) => {
  const { earlier, directory, write } = machine(t, {})
  const { putBack } = await earlier.setAside()
  write(NEW)
  await putBack()
  t.notOk(existsSync(directory))
})

t.test("a new node takes a worker's place, with its tasks and logs", async (t) => {
  const { earlier, write, read } = machine(t, WORKER)
  await earlier.refuseRaftLog()
  const { retire } = await earlier.setAside()
  write(NEW)
  await retire()
  t.strictSame(read(), { ...WORKER, ...NEW })
})

t.test("a new node keeps a manager's log with its key", async (t) => {
  const { earlier, write, read } = machine(t, MANAGER)
  const { retire } = await earlier.setAside()
  write(NEW)
  await retire()
  const kept = { 'earlier/membership.json': 'old', 'earlier/raft/CURRENT': 'log', 'earlier/raft.key': 'key' }
  t.strictSame(read(), { ...WORKER, ...NEW, ...kept })
})
