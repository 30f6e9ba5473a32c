// Measures a backup of 1 GiB with 1 % changed beside restic alone on the same files, and checks that what was measured is right. The
// figures mean something only on an idle machine, where FIGURES=1 also holds them to their limits.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { freshCluster } from '../e2e/support/fresh-cluster.ts'
import { shell, VolumeLab, volumeDirectory } from '../e2e/support/volume-lab.ts'

const RUNS = 3
const MIB = Number(process.env.BACKUP_MIB ?? 1024)
const LIMITS = { ratio: 1.3, pauseMs: 1000, growthMib: 50 }
const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const [n1, n2] = cluster.lab.hosts as [LabHost, LabHost]
const lab = new VolumeLab(cluster)
const folder = join(n1.paths.dir, 'backup-figures')
mkdirSync(folder)
writeFileSync(join(folder, 'key'), 'a password for the figures\n')
t.teardown(() => shell(n1, `rm -rf ${folder}`))
await lab.swarmctl(`backup init ${folder}/ours --password-file ${folder}/key`)
// It has the priority that swarmd gives restic, so that other load slows both alike.
const restic = (repository: string): string =>
  `nice -n 10 restic --quiet --repo ${folder}/${repository} --password-file ${folder}/key --cache-dir ${folder}/cache`
await shell(n2, `${restic('theirs')} init`)

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return Math.round(performance.now() - startMs)
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!

/** How much the peak of the worker's resident memory during `work` exceeds what it had before. */
async function growthMib(work: () => Promise<unknown>): Promise<number> {
  const path = `/proc/${n2.process('swarmd')?.pid}`
  const mib = (field: string): number =>
    Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readFileSync(`${path}/status`, 'utf8'))?.[1]) >> 10
  writeFileSync(`${path}/clear_refs`, '5') // resets the peak
  const beforeMib = mib('VmRSS')
  await work()
  return mib('VmHWM') - beforeMib
}

function lastTimes(): { readonly copyMs: number; readonly pauseMs: number; readonly storeMs: number } {
  const lines = readFileSync(n2.paths.swarmdLog, 'utf8').split('\n')
  const line = lines.findLast((one) => one.includes('volumes read and stored')) ?? ''
  const field = (name: string): number => Number(new RegExp(`${name}\\D+(\\d+)`).exec(line)?.[1])
  return { copyMs: field('copyMs'), pauseMs: field('pauseMs'), storeMs: field('storeMs') }
}

for (const [name, files] of [
  ['many', MIB],
  ['one', 1],
] as const) {
  t.test(`${MIB} MiB in ${files} files`, { timeout: 1_200_000 }, async (t) => {
    const flags = `--name ${name} --no-resolve-image -l io.swarmctl.pull-policy=never --init --constraint node.hostname==n2 --mount src=${name},dst=/data`
    await lab.swarmctl(`service create --quiet ${flags} busybox sh -c`, 'while sleep 1; do echo >>/data/log; done')
    const data = volumeDirectory(n2, name)
    await shell(n2, `cd ${data}; head -c ${MIB}M /dev/urandom | split -a 4 -d -b ${MIB / files}M - f; sync -f .`)
    const alone = (): Promise<string> => shell(n2, `${restic('theirs')} backup ${data}`)
    const figures: Record<'alone' | 'volume' | 'copy' | 'run' | 'pause', number[]> = {
      alone: [],
      volume: [],
      copy: [],
      run: [],
      pause: [],
    }
    await alone()
    const growth = await growthMib(async () => {
      await lab.swarmctl('backup run')
      for (let run = 1; run <= RUNS; run++) {
        const place = files === 1 ? `of=f0000 seek=$((i * 100 + ${run}))` : `of=$(printf f%04d $((i * 100 + ${run})))`
        const write = `dd if=/dev/urandom bs=1M count=1 iflag=fullblock conv=notrunc status=none ${place}`
        await shell(n2, `cd ${data}; for i in $(seq 0 ${Math.floor(MIB / 100) - 1}); do ${write}; done; sync -f .`)
        figures.alone.push(await timeMs(alone))
        figures.run.push(await timeMs(() => lab.swarmctl('backup run')))
        const { copyMs, pauseMs, storeMs } = lastTimes()
        figures.volume.push(copyMs + storeMs)
        figures.copy.push(copyMs)
        figures.pause.push(pauseMs)
      }
    })
    const ratio = median(figures.volume) / median(figures.alone)
    for (const [what, times] of Object.entries(figures)) t.comment(`${what}: ${median(times)} ms (${times})`)
    t.comment(`the volume takes ${ratio.toFixed(2)}× restic alone, swarmd grows by ${growth} MiB, load ${loadavg()[0]}`)
    const restore = `${restic('ours')} restore latest --host ${name} --target ${folder}/back`
    t.equal(await shell(n2, `${restore}; diff -r -x log ${data} ${folder}/back/data; rm -r ${folder}/back`), '')
    if (process.env.FIGURES === '1') {
      t.ok(ratio <= LIMITS.ratio, 'time')
      t.ok(Math.max(...figures.pause) <= LIMITS.pauseMs, 'pause')
      t.ok(growth < LIMITS.growthMib, 'memory')
    }
    await cluster.reset(name)
    await lab.swarmctl(`volume rm ${name}`)
  })
}
