// Measures the whole `up --data-from` of one volume from one node to another, beside `rsync -a` over ssh between the same two, and the peak
// memory of the daemons meanwhile. Both times end when the data is on the disk. MIB and FILES set the size, and RUNS the number of runs.
//   node build/bench/data-from.js

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../lab/lab-host.ts'
import { Cluster } from '../test/e2e/support/cluster.ts'
import { ComposeInstallation } from '../test/e2e/support/compose-installation.ts'
import { namedLab } from '../test/e2e/support/named-lab.ts'
import { startSshServer } from '../test/e2e/support/ssh-server.ts'
import { volumeDirectory } from '../test/e2e/support/volume-lab.ts'
import { pidsOf, privateMiB } from './support/usage.ts'

const MIB = Number(process.env.MIB ?? 1024)
const FILES = Number(process.env.FILES ?? 1_000)
const RUNS = Number(process.env.RUNS ?? 3)
const LONG_MS = 3_600_000
const SAMPLE_MS = 100
const FILE = `services:
  db: {image: busybox, pull_policy: never, init: true, command: sleep 99999, volumes: [data:/data],
    deploy: {update_config: {monitor: 1ms}, placement: {constraints: [node.hostname==$NODE]}}}
volumes: {data: }
`

t.setTimeout(LONG_MS * RUNS)
const lab = await namedLab(t, 'benchcopy', { managers: 1, workers: 2 })
const [manager, from, to] = lab.hosts as [LabHost, LabHost, LabHost]
await Cluster.form(lab)

async function shell(host: LabHost, script: string): Promise<string> {
  const { code, stdout, stderr } = await host.exec(['sh', '-ec', script], { timeoutMs: LONG_MS })
  if (code !== 0) throw new Error(`${script}: ${stderr}`)
  return stdout.trim()
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return (performance.now() - startMs) / 1_000
}

/** "n1 80 → 95 MiB" for each host's swarmd: before the work, and the most during it. */
async function memoryDuring(work: () => Promise<unknown>): Promise<string> {
  const daemons = lab.hosts.map((host) => pidsOf(host.process('init')!.pid, /swarmd\.mjs/))
  const before = daemons.map(privateMiB)
  let peaks = before
  const timer = setInterval(() => {
    peaks = daemons.map((pids, at) => Math.max(peaks[at]!, privateMiB(pids)))
  }, SAMPLE_MS)
  await work().finally(() => clearInterval(timer))
  return lab.hosts.map(({ name }, at) => `${name} ${before[at]!.toFixed(0)} → ${peaks[at]!.toFixed(0)} MiB`).join(', ')
}

t.test(`${FILES} files, ${MIB} MiB`, { timeout: LONG_MS * RUNS }, async (t) => {
  const user = new ComposeInstallation(t, 'shop', manager, manager)
  user.timeoutMs = LONG_MS
  user.write({ 'compose.yaml': FILE })
  const folder = join(to.paths.dir, 'ssh')
  mkdirSync(folder)
  const sshd = await startSshServer({ server: to, client: from, folder, environment: {} })
  t.teardown(() => sshd.stop())
  const empty = await secondsOf(() => user.type(`NODE=${from.name} swarmctl up`))
  t.comment(`up without data: ${empty.toFixed(2)} s`)
  const [source, twin] = [volumeDirectory(from, 'shop_data'), join(to.paths.engineData, 'twin')]
  const fileBytes = Math.ceil((MIB * 2 ** 20) / FILES)
  await shell(from, `cd ${source}; head -c ${MIB}M /dev/urandom | split -a 7 -d -b ${fileBytes} - f; sync -f .`)
  const sumOf = (host: LabHost, path: string): Promise<string> =>
    shell(host, `cd ${path}; find . -type f | sort | xargs cat | cksum`)
  const sum = await sumOf(from, source)

  for (let run = 1; run <= RUNS; run++) {
    const rsync = await secondsOf(async () => {
      await shell(from, `rsync -a -e 'ssh -p ${sshd.port}' ${source}/ ${to.address}:${twin}/`)
      await shell(to, `sync -f ${twin}`)
    })
    await shell(to, `rm -r ${twin}; sync -f ${to.paths.engineData}`)
    let copy = 0
    const memory = await memoryDuring(async () => {
      copy = await secondsOf(() => user.type(`NODE=${to.name} swarmctl up -p copy --data-from shop`))
    })
    t.equal(await sumOf(to, volumeDirectory(to, 'copy_data')), sum)
    t.comment(`rsync -a: ${rsync.toFixed(2)} s; up --data-from: ${copy.toFixed(2)} s (${(copy / rsync).toFixed(2)}×)`)
    t.comment(`swarmd (manager, source, target): ${memory}`)
    await user.type('swarmctl down -p copy --volumes')
    await shell(to, `sync -f ${to.paths.engineData}`)
  }
})
