// `cluster reboot` on three Debian machines that run compose-examples/etcd.yml with the real etcd.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const LIMIT_MS = 900_000
const LONG = { timeoutMs: LIMIT_MS }

t.setTimeout(2 * LIMIT_MS)
const lab = await DebianLab.up({ name: 'etcdreboot', images: 'etcd' })
t.teardown(() => lab.down())
const [n1, ...others] = lab.machines as [DebianMachine, ...DebianMachine[]]

const sh = async (machine: DebianMachine, script: string, input?: Uint8Array): Promise<string> =>
  (await must(machine.execArgv(['sh', '-ec', script]), { ...LONG, ...(input && { input }) })).trim()
const etcdctl = (machine: DebianMachine, words: string): Promise<string> =>
  sh(machine, `docker exec $(docker ps -qf name=kv_etcd) etcdctl ${words}`)

const packages = join(projectRoot, 'dist/packages')
const deb = readFileSync(join(packages, readdirSync(packages).find((file) => file.endsWith('.deb'))!))
await Promise.all(
  lab.machines.map((machine) => sh(machine, 'cat >/tmp/new.deb; apt-get install -qq /tmp/new.deb', deb)),
)
await sh(n1, 'swarmctl swarm init')
const token = await sh(n1, 'swarmctl swarm join-token -q manager')
for (const machine of others) await sh(machine, `swarmctl swarm join --token ${token} ${n1.address}:2377`)
const stack = readFileSync(join(projectRoot, 'compose-examples/etcd.yml'))
await sh(n1, 'ETCD_IMAGE=etcd:1 swarmctl stack deploy --resolve-image never -c - kv', stack)

t.test('the other two members take a write while each node reboots, and each node has its member again', async (t) => {
  const argv = ['swarmctl', '-H', 'ssh://root@n1/run/swarmd/swarmd.sock', 'cluster', 'reboot', '--timeout', '10m']
  const [program = '', ...args] = lab.clientArgv(argv)
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const writes: Promise<unknown>[] = []
  for (const pipe of [child.stdout, child.stderr]) {
    createInterface(pipe).on('line', (line) => {
      t.comment(line)
      const [, name] = /^(n\d): rebooting/.exec(line) ?? []
      if (name === undefined) return
      // One attempt for each member that stays. Its time covers an election, but one that has not returned from its own reboot fails.
      for (const machine of lab.machines.filter((one) => one.name !== name))
        writes.push(t.resolves(etcdctl(machine, `--command-timeout=20s put ${name}/${machine.name} kept`)))
    })
  }
  t.same(await once(child, 'close'), [0, null])
  await Promise.all(writes)
  t.equal(writes.length, 6)
  for (const machine of lab.machines) {
    const values = await waitFor(
      'its member answers',
      () => etcdctl(machine, 'get --prefix n --print-value-only'),
      LIMIT_MS,
    )
    t.same(values.split('\n'), Array(6).fill('kept'), machine.name)
  }
})
