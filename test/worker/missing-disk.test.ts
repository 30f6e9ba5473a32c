// A worker holds a task back while its folder is empty on another file system than the one on which it had data.
// test/soak/volumes/disk-probe.test.ts shows what a node finds at real mounts.

import t, { type Test } from 'tap'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import type { Task } from '../../src/api/objects.ts'
import type { MountSpec } from '../../src/api/spec.ts'
import { silentLog } from '../../src/lib/log.ts'
import type { ClusterMessage } from '../../src/worker/agent.ts'
import type { DiskAccess, FileSystem, FolderLook } from '../../src/worker/disks/disk-access.ts'
import { FolderDisks } from '../../src/worker/disks/folder-disks.ts'
import { requireDisks } from '../../src/worker/disks/require-disks.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { world } from './agent-world.ts'
import { MemorySealedFiles } from './memory-sealed-files.ts'
import { makeTask } from './task-factory.ts'

const PATH = '/srv/pg'
const FOLDER: MountSpec = { Type: 'bind', Source: PATH, Target: '/data', BindOptions: { CreateMountpoint: true } }
const DISK: FileSystem = { id: 'disk', name: '/dev/sdb1 at /srv', kind: 'local' }
const ROOT: FileSystem = { id: 'root', name: '/dev/sda1 at /', kind: 'local' }
const MOUNTED = { hasData: true, fileSystem: DISK }
const UNMOUNTED = { hasData: false, fileSystem: ROOT }
const WAIT = { For: 'disk', Data: PATH, FileSystem: DISK.name }
const ALL_WAIT = { diskWaits: { exceptServices: [] } }

/** Has `found` at every path. */
class Machine implements DiskAccess {
  found: FolderLook | 'hanging'
  text: string | undefined
  isFull = false

  constructor(found: FolderLook) {
    this.found = found
  }

  get hasData(): boolean {
    return typeof this.found === 'object' && this.found.hasData
  }

  async lookAt(): Promise<FolderLook> {
    return this.found === 'hanging' ? new Promise(() => {}) : this.found
  }

  async read(): Promise<string | undefined> {
    return this.text
  }

  async write(text: string): Promise<void> {
    if (this.isFull) throw new Error('no space left on device')
    this.text = text
  }
}

function task(id: string, mount = FOLDER): Task {
  return { ...makeTask({ id, spec: { ContainerSpec: { Image: 'box', Mounts: [mount] } } }), serviceId: id }
}

/** A node on which `db` has just started. */
async function node(t: Test, found: FolderLook = MOUNTED, db = task('db')) {
  const { clock, engine, startAgent, until, ...rest } = world()
  const manager = rest.manager('m1')
  const machine = new Machine(found)
  const sealedFiles = new MemorySealedFiles()
  const start = () =>
    startAgent([manager], {
      disks: machine,
      sealedFiles,
      lookAtSources: async () => ({ [PATH]: machine.hasData ? 'local' : 'missing' }),
    })
  const tell = async (settings: Partial<ClusterMessage>): Promise<void> => {
    manager.tellCluster({ resumes: true, ...settings })
    await clock.advance(3_000)
  }
  const silence = (): void => {
    manager.mode = { kind: 'redirects', leader: undefined }
    manager.answersHeartbeats = false
    manager.acknowledges = false
  }
  let worker = start()
  t.teardown(() => worker.stop())
  await until(() => manager.sessions > 0, 'a session')
  await tell(ALL_WAIT)
  manager.assign([{ kind: 'task', task: db }])
  await until(() => manager.state('db') === 'running', 'the start')
  return {
    ...{ clock, engine, manager, machine, tell, silence },
    runs: (id: string) => engine.containers().some(({ taskId, state }) => taskId === id && state === 'running'),
    own: () => worker.agent.nodeStatus().Tasks[0],
    descriptions: () =>
      manager.heard.flatMap((one) => (one.kind === 'hello' || one.kind === 'describe' ? one.description : [])),
    /** Returns the task's state a minute later. */
    async assign(next: Task) {
      manager.assign([{ kind: 'task', task: next }])
      await clock.advance(60_000)
      return manager.state(next.id)
    },
    async boot(after: Machine['found']) {
      await worker.stop()
      engine.goDown()
      machine.found = after
      engine.goUp()
      worker = start()
      await clock.advance(60_000)
    },
  }
}

t.test('after a boot without the disk, no container is created until the disk is back', async (t) => {
  const { clock, engine, manager, machine, assign, boot, descriptions } = await node(t)
  await boot(UNMOUNTED)
  t.equal(await assign(task('next')), 'preparing')
  t.same(manager.statuses.get('next')?.wait, WAIT)
  t.notOk(engine.containers().some(({ taskId }) => taskId === 'next'))
  const reported = { BindSources: { [PATH]: 'local' }, BindContents: { [PATH]: '' }, MissingDisks: [PATH] }
  t.has(descriptions().at(-1), reported)
  t.notOk(descriptions().some(({ BindSources }) => BindSources?.[PATH] === 'missing'))
  machine.found = MOUNTED
  await clock.advance(5_000)
  t.match(manager.statuses.get('next'), { state: 'running', wait: undefined })
  t.equal(descriptions().at(-1)?.MissingDisks, undefined)
})

t.test('what the node finds after a boot decides whether the task starts', async (t) => {
  const memory: FileSystem = { id: 'tmpfs', name: 'tmpfs at /srv', kind: 'volatile' }
  const cases: Record<string, readonly [FolderLook, Machine['found'], string]> = {
    'emptied on its disk': [MOUNTED, { ...MOUNTED, hasData: false }, 'running'],
    'a copy on another disk': [MOUNTED, { ...UNMOUNTED, hasData: true }, 'running'],
    'always empty': [{ ...MOUNTED, hasData: false }, UNMOUNTED, 'running'],
    'in memory': [{ hasData: true, fileSystem: memory }, UNMOUNTED, 'running'],
    'a mount point in memory': [MOUNTED, { hasData: false, fileSystem: memory }, 'preparing'],
    'a disk with errors': [MOUNTED, 'failing', 'preparing'],
    'a disk that hangs': [MOUNTED, 'hanging', 'preparing'],
    'one that hangs and had no data': [{ ...MOUNTED, hasData: false }, 'hanging', 'running'],
  }
  for (const [name, [before, after, state]] of Object.entries(cases)) {
    const { assign, boot } = await node(t, before)
    await boot(after)
    t.equal(await assign(task('next')), state, name)
  }
})

t.test('a reader and a subfolder wait too, but not a neighbour, a parent or a log', async (t) => {
  const { assign, boot } = await node(t)
  await boot(UNMOUNTED)
  t.equal(await assign(task('reader', { ...FOLDER, ReadOnly: true })), 'preparing')
  t.equal(await assign(task('child', { ...FOLDER, Source: `${PATH}/wal` })), 'preparing')
  t.equal(await assign(task('neighbour', { ...FOLDER, Source: `${PATH}2` })), 'running')
  t.equal(await assign(task('parent', { ...FOLDER, Source: '/srv' })), 'running')
  const log = { ...FOLDER, Target: '/var/log/db' }
  const logging = await node(t, MOUNTED, task('db', log))
  await logging.boot(UNMOUNTED)
  t.equal(await logging.assign(task('next', log)), 'running')
})

t.test('a task that is ready does not start if the disk has gone since', async (t) => {
  const { machine, assign, runs, manager } = await node(t)
  t.equal(await assign({ ...task('next'), desiredState: 'ready' }), 'ready')
  machine.found = UNMOUNTED
  await assign(task('next'))
  t.same([runs('next'), manager.statuses.get('next')?.wait], [false, WAIT])
  t.equal(await assign({ ...task('next'), desiredState: 'shutdown' }), 'shutdown', 'it can still be stopped')
})

t.test('the first data of an empty folder is recorded at once', async (t) => {
  const { clock, machine, assign, boot } = await node(t, { ...MOUNTED, hasData: false })
  machine.found = MOUNTED
  await clock.advance(600)
  await boot(UNMOUNTED)
  t.equal(await assign(task('next')), 'preparing')
})

t.test('the folder of a running task gets its record without a restart, also after a full disk', async (t) => {
  const { clock, machine, assign, boot, runs } = await node(t, { ...MOUNTED, hasData: false })
  await clock.advance(60_000)
  machine.found = MOUNTED
  machine.isFull = true
  t.equal(await assign(task('second')), 'running')
  machine.isFull = false
  await clock.advance(11_000)
  t.ok(runs('db'))
  await boot(UNMOUNTED)
  t.equal(await assign(task('next')), 'preparing')
})

t.test('a resume waits for the disk', async (t) => {
  const { clock, machine, boot, runs, own, silence } = await node(t)
  await clock.advance(2_000)
  silence()
  await boot(UNMOUNTED)
  t.notOk(runs('db'))
  t.equal(own()?.NotRestarted, 'the disk of /srv/pg is missing: mount /dev/sdb1 at /srv')
  machine.found = MOUNTED
  await clock.advance(5_000)
  t.ok(runs('db'))
})

t.test('so does a restart without a leader', async (t) => {
  const { clock, engine, machine, runs, own, silence } = await node(t)
  silence()
  await clock.advance(60_000)
  machine.found = UNMOUNTED
  engine.crash('db', 1)
  await clock.advance(60_000)
  t.same([runs('db'), own()?.State], [false, 'restarting'])
  t.match(own()?.NotRestarted, 'the disk of /srv/pg is missing')
  machine.found = MOUNTED
  await clock.advance(5_000)
  t.ok(runs('db'))
})

t.test('the wait ends for a service that the leader excepts, and no task waits under a leader of 0.9.0', async (t) => {
  const { assign, boot, tell, runs, descriptions } = await node(t)
  await boot(UNMOUNTED)
  for (const id of ['one', 'other']) await assign(task(id))
  await tell({ diskWaits: { exceptServices: ['one'] } })
  t.same([runs('one'), runs('other')], [true, false])
  await tell({})
  t.ok(runs('other'))
  t.match(descriptions().at(-1), { BindSources: { [PATH]: 'missing' }, MissingDisks: undefined })
})

t.test('what an excepted task writes into the mount point is no copy, also after the disk was back', async (t) => {
  const { clock, machine, assign, boot, tell, runs } = await node(t)
  const STAND_IN = { ...UNMOUNTED, hasData: true }
  await boot(UNMOUNTED)
  await tell({ diskWaits: { exceptServices: ['one'] } })
  t.equal(await assign(task('one')), 'running')
  machine.found = STAND_IN
  t.equal(await assign(task('other')), 'preparing')
  machine.found = MOUNTED
  await clock.advance(5_000)
  t.ok(runs('other'))
  await boot(STAND_IN)
  t.equal(await assign(task('next')), 'preparing')
})

async function opened(machine: Machine): Promise<FolderDisks> {
  const disks = new FolderDisks({ access: machine, onChange: () => {}, clock: new VirtualClock(), log: silentLog })
  await disks.open()
  disks.setWaits(ALL_WAIT.diskWaits)
  await disks.look([PATH])
  return disks
}

t.test('files that the disk has hidden are no copy of its data, but a later copy is', async (t) => {
  const diskMs = new VirtualClock().wallMs()
  const cases: Record<string, readonly [point: string, fileChangedMs: number, isAbsent: boolean]> = {
    hidden: ['/', diskMs - 1, true],
    copied: ['/', diskMs + 1, false],
    'a clone in its place': ['/srv', diskMs - 1, false],
  }
  for (const [name, [point, fileChangedMs, isAbsent]] of Object.entries(cases)) {
    const machine = new Machine({ hasData: true, fileSystem: { ...DISK, point: '/srv' } })
    await opened(machine)
    machine.found = { hasData: true, fileChangedMs, fileSystem: { ...ROOT, point } }
    t.equal((await opened(machine)).absentAround([PATH]) !== undefined, isAbsent, name)
  }
})

t.test('no command reads the folder until its data is given up, which outlasts a boot', async (t) => {
  const machine = new Machine(MOUNTED)
  const disks = await opened(machine)
  machine.found = UNMOUNTED
  const volume = { id: 'v', name: `${PATH}/`, stamp: '' }
  const hold = { kind: 'hold', volumes: [volume], maxPauseMs: 0 } as const
  const refusal = { code: 'CONFLICT', message: /^the disk of \/srv\/pg is missing: mount \/dev\/sdb1 at \/srv, / }
  await t.rejects(requireDisks(disks, hold), refusal)
  await t.rejects(requireDisks(disks, { kind: 'send', volume, sinceMs: 0 }), refusal)
  await disks.forget(PATH)
  await t.resolves(requireDisks(await opened(machine), hold))
})

t.test('a folder in memory gets no record', async (t) => {
  const disks = await opened(new Machine({ hasData: true, fileSystem: { ...DISK, kind: 'volatile' } }))
  t.notOk(disks.hasRecord(PATH))
})

t.test('a share that is not mounted is still reported as one', async (t) => {
  const machine = new Machine({ hasData: true, fileSystem: { ...DISK, kind: 'network' } })
  const disks = await opened(machine)
  machine.found = UNMOUNTED
  const found = await disks.describe({ BindSources: { [PATH]: 'local' }, BindContents: { [PATH]: EMPTY_FOLDER } }, [])
  t.has(found, { BindSources: { [PATH]: 'network' }, BindContents: { [PATH]: '' } })
})

t.test('format 1 opens, a damaged file is replaced, and a newer one is refused', async (t) => {
  const machine = new Machine(UNMOUNTED)
  const open = (text: string): Promise<FolderDisks> => {
    machine.text = text
    return opened(machine)
  }
  const stored = '{"format":1,"folders":{"/srv/pg":{"id":"disk","name":"sdb1","kind":"local"}}}'
  t.has((await open(stored)).absentAround([PATH]), { path: PATH, isMissing: true })
  for (const damaged of ['', 'null', stored.slice(0, 40), stored.replace('"disk"', '7')])
    t.equal((await open(damaged)).absentAround([PATH]), undefined)
  await t.rejects(open('{"format":2}'), { code: 'WORKER_STORAGE_UNKNOWN_FORMAT' })
})
