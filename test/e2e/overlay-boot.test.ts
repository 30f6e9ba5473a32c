// The start of the real swarmd-net on an empty kernel, with the sockets of systemd. The engine waits for it at each boot.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { poll } from '../../src/lib/async/poll.ts'
import { silentLog } from '../../src/lib/log.ts'
import { readAnswer, responseTo } from '../../src/lib/net/http-exchange.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { callControl } from '../../src/overlay/control/control-client.ts'
import { EngineState } from '../../src/overlay/driver/engine-state.ts'
import { openInChild } from '../../src/overlay/process/holder.ts'
import { containerPort } from '../../src/overlay/records/data-plane-config.ts'
import { type DesiredChange, DesiredStore, EGRESS_NETWORK_ID } from '../../src/overlay/records/desired-state.ts'
import { StateFile } from '../../src/overlay/records/state-file.ts'
import { PATH_PORTS } from '../../src/overlay/rules/probe-rules.ts'
import { DATA_PATH_PORT, INGRESS, peer } from '../overlay/support/records.ts'
import { enterOwnNetwork } from '../support/own-network.ts'

enterOwnNetwork()
t.setTimeout(300_000)

const program = join(import.meta.dirname, '../../src/overlay/main.js')
const clock = new SystemClock()
const CONTROL = '/run/control.sock'
const START = [program, 'start', '--state-dir=/run/state']
const SAVED: DesiredChange = {
  self: { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: DATA_PATH_PORT },
  revision: 1,
  complete: true,
  set: [
    { kind: 'overlay-network', network: INGRESS },
    ...[1, 2].map((number) => ({ kind: 'peer', peer: peer(number, `192.0.2.${number}`) }) as const),
  ],
  removed: [],
}

const { opened } = await openInChild({ program, clock }, '', [
  { kind: 'unix', name: 'control', path: CONTROL },
  { kind: 'unix', name: 'plugin', path: '/run/plugin.sock' },
])
writeFileSync('/run/count.cjs', 'require("fs").appendFileSync("/run/starts", process.argv[2] + " ")')

/** Starts swarmd-net as its unit does. The process ends with this file's namespaces. */
function startUnit(PATH = process.env.PATH) {
  const env = { LISTEN_FDS: '2', LISTEN_FDNAMES: 'control:plugin', NODE_OPTIONS: '--require=/run/count.cjs' }
  const unit = spawn('sh', ['-c', 'LISTEN_PID=$$ exec "$@"', 'sh', process.execPath, ...START, '--supervised'], {
    env: { PATH, ...env },
    stdio: ['ignore', 'ignore', 'ignore', ...[...opened.values()].map(({ fd }) => fd)],
  })
  unit.unref()
  return unit
}

const version = () => callControl(CONTROL, 'Version', {})

t.test('a boot starts Node.js three times, and answers the call that has caused it', async (t) => {
  const [store, file] = [new DesiredStore(), new StateFile('/run/state/desired.jsonl', silentLog)]
  store.apply(SAVED)
  await file.append(SAVED, store)
  await file.close()
  const [answer, unit] = [version(), startUnit()]
  t.has(await answer, { holderPid: unit.pid })
  t.equal(readFileSync('/run/starts', 'utf8'), 'start serve open ')
  const sockets = execFileSync('nsenter', ['--net=/run/netns/swarmctl', 'ss', '-Hlun'], { encoding: 'utf8' })
  for (const port of [53, PATH_PORTS.notice]) t.match(sockets, `:${port} `)
})

t.test('the holder keeps its sockets and its lock for the next server', async (t) => {
  const { pid, holderPid } = await version()
  process.kill(pid, 'SIGKILL')
  const next = await poll(clock, { everyMs: 50, withinMs: 120_000 }, () => version().catch(() => undefined))
  t.has(next, { holderPid })
  t.not(next?.pid, pid)
  t.match(spawnSync(process.execPath, START, { encoding: 'utf8' }).stderr, 'another swarmd-net runs on /run/state')
})

t.test('the unit replaces a swarmd-net that has its lock', async (t) => {
  const unit = startUnit()
  const isReplaced = async () => (await version().catch(() => undefined))?.holderPid === unit.pid
  t.ok(await poll(clock, { everyMs: 200, withinMs: 120_000 }, isReplaced))
})

async function callDriver(method: string, body: object): Promise<number> {
  const outgoing = request({ socketPath: '/run/plugin.sock', path: `/${method}`, method: 'POST', agent: false })
  return (await readAnswer(await responseTo(outgoing, JSON.stringify(body)), Number.POSITIVE_INFINITY)).status
}

t.test(
  'a booting engine removes its old end points while the kernel is set up, and a Join waits for that',
  async (t) => {
    const last = startUnit()
    last.ref()
    const runs = async () => (await version().catch(() => undefined))?.holderPid === last.pid
    await poll(clock, { everyMs: 200, withinMs: 120_000 }, runs)
    last.kill()
    await once(last, 'exit')
    execFileSync('ip', ['link', 'del', 'fab0'])
    execFileSync('ip', ['netns', 'del', 'swarmctl'])
    const [NetworkID, old, next] = ['a'.repeat(64), 'b'.repeat(64), 'c'.repeat(64)]
    const engine = new EngineState('/run/state/engine.json', silentLog)
    const local = {
      endpointId: old,
      engineNetworkId: NetworkID,
      networkId: EGRESS_NETWORK_ID,
      mac: '02:42:64:60:00:02',
    }
    engine.networks.set(NetworkID, { id: NetworkID, networkId: EGRESS_NETWORK_ID, subnets: ['100.96.0.0/16'] })
    engine.endpoints.set(old, { local: { ...local, addresses: ['100.96.0.2'], sandbox: '/run/old' }, joined: true })
    await engine.save()
    // The real nft runs only when the test lets it.
    mkdirSync('/run/held')
    const held = 'until [ -e /run/go ]; do sleep 0.1; done; PATH=$(echo "$PATH" | cut -d: -f2-); exec nft "$@"'
    writeFileSync('/run/held/nft', `#!/bin/sh\n${held}\n`, { mode: 0o755 })
    startUnit(`/run/held:${process.env.PATH}`)
    const ready = version().then(() => 'the kernel was set up first')
    const cleanUp = async (): Promise<readonly number[]> => [
      await callDriver('Plugin.Activate', {}),
      await callDriver('NetworkDriver.Leave', { NetworkID, EndpointID: old }),
      await callDriver('NetworkDriver.DeleteEndpoint', { NetworkID, EndpointID: old }),
      await callDriver('NetworkDriver.CreateEndpoint', {
        NetworkID,
        EndpointID: next,
        Interface: { Address: '100.96.0.3/16' },
      }),
    ]
    t.same(await Promise.race([cleanUp(), ready]), [200, 200, 200, 200])
    const joined = callDriver('NetworkDriver.Join', { NetworkID, EndpointID: next, SandboxKey: '/run/next' })
    writeFileSync('/run/go', '')
    t.equal(await joined, 200)
    t.match(execFileSync('ip', ['-br', 'link'], { encoding: 'utf8' }), containerPort(next))
  },
)

t.test(
  'a server that is told to stop answers the call that the engine has begun, and keeps no connection',
  async (t) => {
    const { pid } = await version()
    const headers = { Expect: '100-continue', Connection: 'keep-alive' }
    const outgoing = request({ socketPath: '/run/plugin.sock', path: '/Plugin.Activate', method: 'POST', headers })
    const answer = once(outgoing, 'response')
    await once(outgoing, 'continue')
    process.kill(pid, 'SIGTERM')
    await version()
    outgoing.end('{}')
    t.has((await answer)[0], { statusCode: 200, headers: { connection: 'close' } })
    const isReplaced = async () => ((await version().catch(() => undefined))?.pid ?? pid) !== pid
    t.ok(await poll(clock, { everyMs: 200, withinMs: 120_000 }, isReplaced))
  },
)
