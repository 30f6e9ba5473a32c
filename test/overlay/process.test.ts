// The parts of swarmd-net that need no kernel: its state on disk, passed sockets, its command line, and swarmd's client of it.

import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { type FileHandle, open as openFile } from 'node:fs/promises'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { DataPlaneReport, OverlayEndpoint } from '../../src/api/networks/data-plane.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import type { VersionAnswer } from '../../src/overlay/control/control-protocol.ts'
import { NetClient } from '../../src/overlay/control/net-client.ts'
import { createMethodServer } from '../../src/overlay/driver/http-methods.ts'
import type { Answer } from '../../src/overlay/driver/network-driver.ts'
import { buildOf, cachedBuildOf } from '../../src/overlay/process/build-of.ts'
import { Holder } from '../../src/overlay/process/holder.ts'
import type { FromServer } from '../../src/overlay/process/holder-protocol.ts'
import { stateLockPath } from '../../src/overlay/process/instance.ts'
import { parseNetCommand } from '../../src/overlay/process/net-options.ts'
import { inheritedSockets, type RawHandle } from '../../src/overlay/process/raw-socket.ts'
import { removeDataPlane } from '../../src/overlay/process/remove.ts'
import { type DesiredChange, DesiredStore, type Self } from '../../src/overlay/records/desired-state.ts'
import { StateFile } from '../../src/overlay/records/state-file.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { endpoint as anEndpoint } from './support/records.ts'

const self = { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: 4789 }
const endpoint = (taskId: string, address: string): OverlayEndpoint =>
  anEndpoint(taskId, 'net', 2, [address], { serviceId: 's', serviceName: 's' })
const set = (revision: number, ...endpoints: OverlayEndpoint[]): DesiredChange => ({
  self,
  revision,
  complete: false,
  set: endpoints.map((one) => ({ kind: 'end-point', endpoint: one })),
  removed: [],
})
const everything = (revision: number, ...endpoints: OverlayEndpoint[]): DesiredChange => ({
  ...set(revision, ...endpoints),
  complete: true,
})
const addressesOf = (store: DesiredStore) => [...store.state.endpoints.values()].flatMap(({ addresses }) => addresses)

/** A short path, since that of a unix socket has at most 107 bytes. */
function socketDirectory(t: Test): string {
  const path = mkdtempSync(join(tmpdir(), 'net-'))
  t.teardown(() => rmSync(path, { recursive: true }))
  return path
}

t.test('the saved state', async (t) => {
  const open = async (path: string) => {
    const file = new StateFile(path, silentLog)
    t.teardown(() => file.close())
    const store = await file.load()
    const change = async (next: DesiredChange) => {
      store.apply(next)
      await file.append(next, store)
    }
    return { file, store, change }
  }

  t.test('contains all increments and removals', async (t) => {
    const path = join(t.testdir({}), 'a', 'desired.jsonl')
    const first = await open(path)
    t.equal(first.store.state.self, undefined)
    await first.change(everything(1, endpoint('t1', '10.0.0.1'), endpoint('t2', '10.0.0.2')))
    await first.change(set(2, endpoint('t3', '10.0.0.3')))
    await first.change({ ...set(3), removed: [{ kind: 'end-point', id: 't1/net' }] })
    // not closed, as after a kill
    const second = await open(path)
    t.same(addressesOf(second.store), ['10.0.0.2', '10.0.0.3'])
    t.match(second.store.state, { self, revision: 3 })
    await second.change(set(4, endpoint('t4', '10.0.0.4')))
    t.same(addressesOf((await open(path)).store), ['10.0.0.2', '10.0.0.3', '10.0.0.4'])
    t.equal(statSync(path).mode & 0o777, 0o600)
  })

  t.test('is synced, before its rename and after an increment, only by a node that resumes its tasks', async (t) => {
    const folder = t.testdir({})
    const handle = await openFile(folder)
    const files = Object.getPrototypeOf(handle) as FileHandle
    await handle.close()
    const syncsWith = async (own: Partial<Self>): Promise<readonly string[]> => {
      const path = join(folder, `${Object.keys(own).length}.jsonl`)
      const syncs: string[] = []
      const spies = (['sync', 'datasync'] as const).map((name) => {
        const real = Reflect.get(files, name)
        return t.capture(files, name, function (this: FileHandle) {
          syncs.push(`${name} ${existsSync(path) ? 'after' : 'before'}`)
          return real.call(this)
        })
      })
      const { file, change } = await open(path)
      for (const one of [everything(1), set(2)]) await change({ ...one, self: { ...self, ...own } })
      await file.close()
      for (const spy of spies) spy.restore()
      return syncs
    }
    t.same(await syncsWith({}), [])
    t.same(await syncsWith({ resumes: true }), ['sync before', 'sync after', 'datasync after'])
  })

  t.test('is not read with a wrong byte, or without a part of its last rewrite', async (t) => {
    const path = join(t.testdir({}), 'desired.jsonl')
    const many = Array.from({ length: 300 }, (_, at) => endpoint(`t${at}`, '10.0.0.1'))
    await (await open(path)).change(everything(1, ...many))
    const text = readFileSync(path, 'utf8')
    const withoutLastLine = text.slice(0, text.lastIndexOf('\n', text.length - 2) + 1)
    for (const damaged of [text.replace('10.0.0.1"', '10.0.0.7"'), withoutLastLine]) {
      writeFileSync(path, damaged)
      t.equal((await open(path)).store.state.self, undefined)
    }
  })

  t.test('is read up to an incomplete line, and not at all in another format', async (t) => {
    const path = join(t.testdir({}), 'desired.jsonl')
    const { change } = await open(path)
    await change(everything(1, endpoint('t1', '10.0.0.1')))
    appendFileSync(path, '{"self":{"nodeId":"node1","numb')
    t.same(addressesOf((await open(path)).store), ['10.0.0.1'])
    writeFileSync(path, readFileSync(path, 'utf8').replace('"format":1', '"format":2'))
    t.same(addressesOf((await open(path)).store), [])
  })

  t.test('is complete again after a full disk cut a line', async (t) => {
    const path = join(t.testdir({}), 'desired.jsonl')
    const { change } = await open(path)
    await change(everything(1, endpoint('t1', '10.0.0.1')))
    const ignore = () => {}
    process.on('SIGXFSZ', ignore) // by default it ends the process
    t.teardown(() => process.off('SIGXFSZ', ignore))
    const limit = (bytes: string) => execFileSync('prlimit', [`--pid=${process.pid}`, `--fsize=${bytes}:`])
    limit(String(statSync(path).size + 20))
    // The limit also holds for this test's own output if that is a file, so the assertion comes after it.
    const cut = change(set(2, endpoint('t2', '10.0.0.2'))).finally(() => limit('unlimited'))
    await t.rejects(cut, { code: 'EFBIG' })
    await change(set(3, endpoint('t3', '10.0.0.3')))
    t.same(addressesOf((await open(path)).store), ['10.0.0.1', '10.0.0.2', '10.0.0.3'])
  })

  t.test('does not grow for ever', async (t) => {
    const path = join(t.testdir({}), 'desired.jsonl')
    const { change } = await open(path)
    await change(everything(1))
    const many = Array.from({ length: 400 }, (_, at) => endpoint(`t${at}`, `10.0.${at >> 8}.${at & 255}`))
    for (let revision = 2; revision < 40; revision++) await change(set(revision, ...many))
    t.ok(statSync(path).size < 2 * 1024 * 1024, `${statSync(path).size} bytes`)
    t.equal(addressesOf((await open(path)).store).length, 400)
  })
})

t.test('a new holder ends and releases the sockets if the server dies before it has sent all of them', async (t) => {
  const path = join(socketDirectory(t), 'lock.sock')
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(path, resolve))
  const handle = Reflect.get(server, '_handle') as RawHandle
  const adopted = () => {
    const holder = new Holder({
      program: '/nowhere.mjs',
      serverArguments: [],
      clock: new SystemClock(),
      log: silentLog,
    })
    const listeners: { message: (message: FromServer, handle: unknown) => void; close: () => void } = {
      message: () => {},
      close: () => {},
    }
    const sent: string[] = []
    holder.adopt({
      send: ({ kind }) => void sent.push(kind),
      onMessage: (listener) => {
        listeners.message = listener
      },
      onClose: (listener) => {
        listeners.close = listener
      },
    })
    listeners.message({ kind: 'hello', pid: 1 }, undefined)
    return { holder, listeners, sent }
  }
  const whole = adopted()
  whole.listeners.message({ kind: 'held' }, undefined)
  t.same(whole.sent, ['start'])
  whole.holder.closeAll()
  const { holder, listeners, sent } = adopted()
  listeners.message({ kind: 'hold', name: 'lock' }, handle)
  listeners.close()
  await holder.ended
  t.same(sent, [], 'no server was started with a part of them')
  t.equal(handle.fd, -1, 'the received socket is closed')
})

t.test('swarmd’s client', async (t) => {
  /** A fake swarmd-net that records its calls, and can refuse them or be down. */
  const fake = (folder: string) => {
    const path = join(folder, 'control.sock')
    const store = new DesiredStore()
    const changes: DesiredChange[] = []
    const calls: string[] = []
    let server: ReturnType<typeof createMethodServer> | undefined
    const state = {
      pid: 1,
      build: 'own',
      complete: false,
      refusals: 0,
      report: {} as Partial<DataPlaneReport>,
      serial: 0,
    }
    const version = (): VersionAnswer => ({
      version: '0',
      build: state.build,
      pid: state.pid,
      holderPid: 1,
      instance: 0,
      facts: { driver: 'swarmctl', dnsAddress: '', egressSubnet: '', egressGateway: '' },
    })
    const apply = (request: Answer): Answer => {
      const change = request as unknown as DesiredChange
      if (state.refusals-- > 0) throw new CodedError('KERNEL_REFUSED', 'not now')
      if (!change.complete && !state.complete) throw new CodedError('DATA_PLANE_RESYNC', 'all')
      state.complete = true
      changes.push(change)
      store.apply(change)
      return {}
    }
    const methods = {
      'Swarmctl.Version': () => ({ ...version() }),
      'Swarmctl.Apply': apply,
      'Swarmctl.Drained': ({ taskId }: Answer) => {
        calls.push(`${taskId} has drained, after ${changes.length} changes`)
        return {}
      },
      'Swarmctl.Upgrade': () => {
        calls.push('upgrade')
        state.build = 'own'
        state.pid++
        state.complete = false
        return {}
      },
      'Swarmctl.Watch': async ({ serial }: Answer, signal: AbortSignal) => {
        if (serial === state.serial) await new Promise((resolve) => signal.addEventListener('abort', resolve))
        return { serial: state.serial, report: state.report }
      },
    }
    const up = () =>
      new Promise<void>((resolve) => {
        calls.push('start')
        state.complete = false
        server = createMethodServer({ methods, bodyBytesMax: 1e6, log: silentLog })
        server.listen(path, resolve)
      })
    const down = async () => {
      server?.closeAllConnections()
      await new Promise((resolve) => server?.close(resolve))
      state.pid++
    }
    return { path, store, changes, calls, state, up, down }
  }
  const clientOf = (net: ReturnType<typeof fake>, start: () => Promise<void>) =>
    new NetClient({
      socketPath: net.path,
      stateDirectory: '/nowhere',
      program: '/program',
      build: async () => 'own',
      start,
      remove: async () => {},
      clock: new SystemClock(),
      log: silentLog,
    })

  t.test(
    'starts swarmd-net, sends the complete state, then increments, and the complete state again after a restart',
    async (t) => {
      const net = fake(socketDirectory(t))
      const client = clientOf(net, net.up)
      t.teardown(async () => {
        await client.close()
        await net.down()
      })
      await client.apply(everything(1, endpoint('t1', '10.0.0.1')))
      t.same(net.calls, ['start'])
      await client.apply(set(2, endpoint('t2', '10.0.0.2')))
      t.match(net.changes, [{ complete: true }, { complete: false, set: [{ endpoint: { taskId: 't2' } }] }])
      await net.down()
      await client.apply({ ...set(3), removed: [{ kind: 'end-point', id: 't1/net' }] })
      t.match(net.changes.at(-1), { complete: true, revision: 3, set: [{ endpoint: { taskId: 't2' } }] })
      t.same(net.calls, ['start', 'start'])
    },
  )

  t.test('gives up on a swarmd-net that hangs', async (t) => {
    const path = join(socketDirectory(t), 'control.sock')
    const connections: Socket[] = []
    const hanging = createServer((socket) => connections.push(socket))
    await new Promise<void>((resolve) => hanging.listen(path, resolve))
    t.teardown(() => {
      for (const connection of connections) connection.destroy()
      hanging.close()
    })
    const clock = new VirtualClock()
    const client = new NetClient({
      socketPath: path,
      stateDirectory: '/nowhere',
      program: '/program',
      build: async () => 'own',
      start: async () => {},
      remove: async () => {},
      clock,
      log: silentLog,
    })
    const asked = t.rejects(client.facts(), { code: 'DATA_PLANE_DOWN' })
    await once(hanging, 'connection')
    await clock.advance(15_000)
    await asked
  })

  t.test('merges pending changes into one, in which the last record counts', async (t) => {
    const net = fake(socketDirectory(t))
    await net.up()
    const client = clientOf(net, net.up)
    t.teardown(async () => {
      await client.close()
      await net.down()
    })
    await client.apply(everything(1, endpoint('t1', '10.0.0.1')))
    await Promise.all([
      client.apply(set(2, endpoint('t2', '10.0.0.2'))),
      client.apply({ ...set(3, endpoint('t3', '10.0.0.3')), removed: [{ kind: 'end-point', id: 't1/net' }] }),
      client.apply(set(4, endpoint('t1', '10.0.0.9'))),
      client.apply({ ...set(5), removed: [{ kind: 'end-point', id: 't3/net' }] }),
    ])
    t.ok(net.changes.length <= 3, `${net.changes.length} calls`)
    t.same(addressesOf(net.store).sort(), ['10.0.0.2', '10.0.0.9'])
    t.equal(net.store.state.revision, 5)
  })

  t.test('sends the complete state after a refusal', async (t) => {
    const net = fake(socketDirectory(t))
    await net.up()
    const client = clientOf(net, net.up)
    t.teardown(async () => {
      await client.close()
      await net.down()
    })
    net.state.refusals = 2
    await client.apply(everything(1, endpoint('t1', '10.0.0.1')))
    t.same(addressesOf(net.store), ['10.0.0.1'])
  })

  t.test('asks whether a task has drained only after its withdrawal was sent', async (t) => {
    const net = fake(socketDirectory(t))
    let start = (): void => {}
    const wanted = new Promise<void>((resolve) => {
      start = resolve
    })
    const client = clientOf(net, () => wanted.then(net.up))
    t.teardown(async () => {
      await client.close()
      await net.down()
    })
    const withdrawn = client.apply(everything(1))
    const drained = client.drained({ taskId: 't1', quietMs: 1, maxMs: 1 }, new AbortController().signal)
    t.equal(await Promise.race([drained.then(() => 'early'), new Promise((done) => setTimeout(done, 100))]), undefined)
    start()
    await drained
    t.same(net.calls, ['start', 't1 has drained, after 1 changes'])
    await withdrawn
    const given = new AbortController()
    await net.down()
    net.calls.length = 0
    client.apply(everything(2)).catch(() => {}) // the test ends before it resolves
    const abandoned = client.drained({ taskId: 't2', quietMs: 1, maxMs: 1 }, given.signal)
    given.abort()
    await abandoned
    t.notMatch(net.calls, ['t2'])
  })

  t.test('replaces a swarmd-net of another build once', async (t) => {
    const net = fake(socketDirectory(t))
    await net.up()
    net.state.build = 'older'
    const client = clientOf(net, net.up)
    t.teardown(async () => {
      await client.close()
      await net.down()
    })
    t.match(await client.facts(), { driver: 'swarmctl' })
    await client.apply(everything(1))
    t.same(net.calls, ['start', 'upgrade'])
  })

  t.test('reports what the machine lacks, and tries again', async (t) => {
    const net = fake(socketDirectory(t))
    const client = clientOf(net, async () => {
      throw new CodedError('DATA_PLANE_UNAVAILABLE', 'overlay networks do not work on this node: no nft')
    })
    t.teardown(() => client.close())
    await t.rejects(client.facts(), { code: 'DATA_PLANE_UNAVAILABLE', message: /no nft/ })
    await t.rejects(client.apply(everything(1)), { code: 'DATA_PLANE_UNAVAILABLE' })
    const stop = new AbortController()
    const reports: DataPlaneReport[] = []
    await client.watch((report) => {
      reports.push(report)
      stop.abort()
    }, stop.signal)
    t.match(reports, [{ problems: [{ code: 'DATA_PLANE_UNAVAILABLE' }], encryptionProblem: /no nft/ }])
    t.match(await client.report(), { problems: [{ code: 'DATA_PLANE_UNAVAILABLE' }] })
    await client.drained({ taskId: 't1', quietMs: 1, maxMs: 1 }, new AbortController().signal)
  })
})

t.test('removes nothing while a swarmd-net runs, even if it does not answer', async (t) => {
  const stateDirectory = socketDirectory(t)
  const runDirectory = socketDirectory(t)
  const running = createServer()
  t.teardown(() => running.close())
  await new Promise<void>((resolve) => running.listen({ path: stateLockPath(stateDirectory) }, resolve))
  const said: string[] = []
  const options = {
    stateDirectory,
    runDirectory,
    pluginDirectory: runDirectory,
    logLevel: 'info',
    supervised: false,
  } as const
  const clock = new VirtualClock()
  let ended = false
  const removal = removeDataPlane(options, (line) => said.push(line), clock).finally(() => {
    ended = true
  })
  while (!ended) {
    await clock.advance(1_000)
    await new Promise((resolve) => setTimeout(resolve, 1)) // for the sockets
  }
  await removal
  t.same(said, ['another swarmd-net has been started: nothing is removed'])
  t.ok(statSync(stateDirectory).isDirectory() && statSync(runDirectory).isDirectory())
})

t.test('sockets of systemd are taken by name, and only by the process for which they are', async (t) => {
  const env = { LISTEN_PID: '7', LISTEN_FDS: '2', LISTEN_FDNAMES: 'plugin:control' }
  t.same(Object.fromEntries(inheritedSockets(env, 7)), { plugin: 3, control: 4 })
  t.equal(inheritedSockets(env, 8).size, 0)
  t.equal(inheritedSockets({}, 7).size, 0)
})

t.test('the program is hashed once, and again when an upgrade has replaced it', async (t) => {
  const folder = t.testdir({ program: 'a'.repeat(1e6), next: 'b'.repeat(1e6) })
  const program = join(folder, 'program')
  const bytesRead = (): number => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1])
  const build = cachedBuildOf(program)
  const [first, before] = [await build(), bytesRead()]
  t.equal(await build(), first)
  t.ok(bytesRead() - before < 1e6)
  renameSync(join(folder, 'next'), program)
  t.equal(await build(), await buildOf(program))
})

t.test('unknown flags and commands are refused', async (t) => {
  t.match(parseNetCommand([]), { kind: 'start', options: { stateDirectory: '/var/lib/swarmd/net' } })
  t.match(parseNetCommand(['remove', '--state-dir=/x']), { kind: 'remove', options: { stateDirectory: '/x' } })
  t.match(parseNetCommand(['--supervised=True']), { options: { supervised: true } })
  t.match(parseNetCommand(['--supervised', '--supervised=0']), { options: { supervised: false } })
  for (const argv of [
    ['frobnicate'],
    ['--supervised=yes'],
    ['--run-dir'],
    ['--nope'],
    ['remove', 'x'],
    ['--log-level=loud'],
  ]) {
    t.throws(() => parseNetCommand(argv), { code: 'INVALID_FLAG' }, argv.join(' '))
  }
})

t.test('a server process that cannot start for want of descriptors counts as ended', async (t) => {
  const holder = new URL('../../src/overlay/process/holder.js', import.meta.url).href
  const script = `
    import { spawn } from 'node:child_process'
    import { closeSync, openSync } from 'node:fs'
    import { childChannel } from '${holder}'
    const taken = []
    try { for (;;) taken.push(openSync('/dev/null')) } catch {}
    const child = spawn(process.execPath, ['-e', ''], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    let reason
    child.on('error', ({ code }) => (reason = code))
    childChannel(child).onClose(() => {
      taken.forEach(closeSync)
      console.log(reason)
    })`
  const argv = ['--nofile=64', process.execPath, '--input-type=module', '-e', script]
  const { stdout, stderr } = spawnSync('prlimit', argv, { encoding: 'utf8' })
  t.equal(stdout, 'EMFILE\n', stderr)
})
