// The nft that stays changes a real kernel's rules wholly or not at all, and reports success only for what the kernel has.

import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { inNetns, netnsPath } from '../../lab/network.ts'
import { must } from '../../lab/run.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { Commands } from '../../src/overlay/kernel/commands.ts'
import { NftPrompt } from '../../src/overlay/kernel/nft-prompt.ts'
import { waitFor } from './support/wait-for.ts'

const NAMESPACE = `e2e-prompt-${process.pid}`
const WAIT_MS = 120_000
const TABLE = 'add table inet t\nadd set inet t ports { type inet_service; }\n'
const DONE = { status: 0, stdout: '', stderr: '' }

const add = (port: number): string => `add element inet t ports { ${port} }\n`
const nft = (command: string): Promise<string> => must([...inNetns(NAMESPACE), 'nft', command])
const ports = async (): Promise<number[]> => ((await nft('list set inet t ports')).match(/\d+/g) ?? []).map(Number)
const ended = (pid: number) => waitFor('nft has ended', async () => !existsSync(`/proc/${pid}`), WAIT_MS)

async function onlyPid(): Promise<number> {
  const pids = await must(['ip', 'netns', 'pids', NAMESPACE])
  if (!/^\d+\s*$/.test(pids)) throw new Error(`expected one process, found "${pids}"`)
  return Number(pids)
}

async function promptOf(t: Test, clock: Clock = new SystemClock()): Promise<NftPrompt> {
  const prompt = new NftPrompt({ namespacePath: netnsPath(NAMESPACE), timeoutMs: WAIT_MS, clock })
  t.teardown(() => prompt.close())
  t.same(await prompt.run(TABLE), DONE)
  return prompt
}

t.beforeEach(() => must(['ip', 'netns', 'add', NAMESPACE]))
t.afterEach(() => must(['ip', 'netns', 'delete', NAMESPACE]))

t.test('one process serves change after change, and finishes the last when it is closed', async (t) => {
  const prompt = await promptOf(t)
  const pid = await onlyPid()
  t.same(await Promise.all([prompt.run(add(1) + add(2)), prompt.run(add(3))]), [DONE, undefined])
  t.equal(await onlyPid(), pid)
  const last = prompt.run(add(4))
  prompt.close()
  t.same(await last, DONE)
  t.same(await ports(), [1, 2, 4])
  await ended(pid)
})

t.test('a script that is refused or not plain changes nothing, and does not spoil the next', async (t) => {
  const prompt = await promptOf(t)
  for (const command of [
    'delete element inet t ports { 9 }',
    'add element inet t missing { 9 }',
    'add element inet t ports { 99999 }',
    'add element inet t ports { 9',
    'add chain inet t "open',
    'add chain inet t c # comment',
    'add chain inet t\tc',
    add(9).repeat(1_000),
  ]) {
    t.equal(await prompt.run(`${add(1)}${command}\n${add(2)}`), undefined, command.slice(0, 30))
    t.same(await prompt.run(add(3)), DONE)
    t.same(await ports(), [3])
  }
})

t.test('it follows rules and a namespace that somebody has replaced', async (t) => {
  const prompt = await promptOf(t)
  await nft('delete table inet t')
  await nft(TABLE.replace('inet_service', 'ipv4_addr'))
  t.same(await prompt.run('add element inet t ports { 192.0.2.1 }'), DONE)
  const pid = await onlyPid()
  await must(['ip', 'netns', 'delete', NAMESPACE])
  await must(['ip', 'netns', 'add', NAMESPACE])
  t.same(await prompt.run(TABLE + add(1)), DONE)
  t.same(await ports(), [1])
  await ended(pid)
})

t.test('an nft that hangs is killed and replaced', async (t) => {
  let expire = (): void => {}
  const setTimer: Clock['setTimer'] = (_delayMs, fire) => {
    expire = fire
    return { cancel: () => {} }
  }
  const prompt = await promptOf(t, Object.assign(new SystemClock(), { setTimer }))
  process.kill(await onlyPid(), 'SIGSTOP')
  const hanging = prompt.run(add(1))
  expire()
  t.has(await hanging, { status: -1 })
  t.same(await prompt.run(add(2)), DONE)
  t.same(await ports(), [2])
})

t.test('nft is replaced before its history grows large', async (t) => {
  const prompt = await promptOf(t)
  const pid = await onlyPid()
  for (let port = 1; port <= 40; port++) await prompt.run(add(port).repeat(250))
  await ended(pid)
  t.equal((await ports()).length, 40)
})

t.test('changes arrive with an nft that has no prompt', async (t) => {
  const { PATH } = process.env
  const folder = mkdtempSync(join(tmpdir(), 'nft-'))
  const script = '#!/bin/sh\n[ "$1" != --interactive ] && PATH=$(echo "$PATH" | cut -d: -f2-) && exec nft "$@"\n'
  writeFileSync(join(folder, 'nft'), script, { mode: 0o755 })
  process.env.PATH = `${folder}:${PATH}`
  const commands = new Commands({ dataPlane: NAMESPACE, host: '' }, new SystemClock())
  t.teardown(() => {
    commands.close()
    process.env.PATH = PATH
    rmSync(folder, { recursive: true })
  })
  t.same([await commands.script(TABLE), await commands.script(add(1))], [DONE, DONE])
  t.same(await ports(), [1])
})
