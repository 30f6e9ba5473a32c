// The start of the real swarmd-net on an empty kernel, with the sockets of systemd. The engine waits for it at each boot.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { poll } from '../../src/lib/async/poll.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { callControl } from '../../src/overlay/control/control-client.ts'
import { openInChild } from '../../src/overlay/process/holder.ts'
import { type DesiredChange, DesiredStore } from '../../src/overlay/records/desired-state.ts'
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
function startUnit() {
  const env = { LISTEN_FDS: '2', LISTEN_FDNAMES: 'control:plugin', NODE_OPTIONS: '--require=/run/count.cjs' }
  const unit = spawn('sh', ['-c', 'LISTEN_PID=$$ exec "$@"', 'sh', process.execPath, ...START, '--supervised'], {
    env: { PATH: process.env.PATH, ...env },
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
