// Measures volumes, and checks that what was measured is right: the move of a volume and of a folder of 1 GiB beside rsync over ssh between
// the same workers, the pause of a copy while 1 % of the data keeps changing, a sparse file beside an empty one, and the cost of 10,000
// records.
//   node build/bench/volumes.js

import { mkdirSync, readFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../lab/lab-host.ts'
import { freshCluster } from '../test/e2e/support/fresh-cluster.ts'
import { startSshServer } from '../test/e2e/support/ssh-server.ts'
import { bytesInto, shell, useXfs, VolumeLab, volumeDirectory } from '../test/e2e/support/volume-lab.ts'
import { HostDisks } from '../test/soak/volumes/host-disks.ts'

const RUNS = 3
const MOVE_MIB = Number(process.env.MOVE_MIB ?? 1024)
const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const LONG = { timeout: 1_200_000 }
t.setTimeout(3_600_000)
t.comment(`load ${loadavg()[0]}`)

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return Math.round(performance.now() - startMs)
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!

/** Creates a volume of this size in this many files. */
async function fill(host: LabHost, name: string, files: number, mib = 1024): Promise<void> {
  await host.docker(['volume', 'create', name])
  await shell(
    host,
    `cd ${volumeDirectory(host, name)}; head -c ${mib}M /dev/urandom | split -a 4 -d -b ${mib / files}M - f; sync -f .`,
  )
  await lab.swarmctl('volume ls')
}

t.test('a move beside rsync', { ...LONG }, async (t) => {
  const folder = join(n3.paths.dir, 'ssh')
  mkdirSync(folder)
  const server = await startSshServer({ server: n2, client: n3, folder, environment: {} })
  const [ours, theirs, carried] = [[] as number[], [] as number[], [] as number[]]
  for (let run = 0; run < RUNS; run++) {
    await fill(n2, 'big', 64, MOVE_MIB)
    const source = `${n2.address}:${volumeDirectory(n2, 'big')}/`
    theirs.push(
      await timeMs(() =>
        shell(n3, `rsync -aHAXS -e 'ssh -p ${server.port}' ${source} ${folder}/copy; sync -f ${folder}`),
      ),
    )
    carried.push(await bytesInto(n1, async () => ours.push(await timeMs(() => lab.swarmctl('volume move big n3')))))
    t.equal(await shell(n3, `diff -r ${folder}/copy ${volumeDirectory(n3, 'big')}; rm -r ${folder}/copy`), '')
    await lab.volume(/^big\.moved/)
    await lab.swarmctl('volume rm big')
    await lab.swarmctl('volume prune --force')
  }
  await server.stop()
  t.comment(`move ${ours} ms, rsync ${theirs} ms: ${(median(ours) / median(theirs)).toFixed(2)}×`)
  t.ok(Math.max(...carried) < 2 ** 20, `the leader has received ${carried} bytes`)
})

t.test('a folder beside a volume and rsync', { ...LONG }, async (t) => {
  const disks = new HostDisks(t)
  for (const host of [n2, n3]) await disks.mount(host)
  const [path, keys] = [join(disks.srv, 'big'), join(n3.paths.dir, 'folder-ssh')]
  mkdirSync(keys)
  const server = await startSshServer({ server: n2, client: n3, folder: keys, environment: {} })
  const times = { folder: [] as number[], volume: [] as number[], rsync: [] as number[] }
  // The cluster knows a folder only through a service, so the volume gets one too. Both times include its stop and start.
  const timeMove = async (name: string, mount: string): Promise<number> => {
    const flags = '--quiet --no-resolve-image -l io.swarmctl.pull-policy=never --init --update-monitor 1s'
    for (const node of ['n1', 'n3']) await lab.swarmctl(`node update --availability pause ${node}`)
    await lab.swarmctl(`service create ${flags} --name user --mount ${mount},dst=/data busybox sleep 9999`)
    for (const node of ['n1', 'n3']) await lab.swarmctl(`node update --availability active ${node}`)
    await lab.until('the cluster knows it', () => lab.swarmctl(`volume inspect n2/${name}`))
    const tookMs = await timeMs(() => lab.swarmctl(`volume move n2/${name} n3`))
    await cluster.reset('user')
    return tookMs
  }
  for (let run = 0; run < RUNS; run++) {
    await fill(n2, 'big', 64, MOVE_MIB)
    await shell(n2, `cp -a ${volumeDirectory(n2, 'big')} ${path}; sync -f ${path}`)
    const copy = join(disks.srv, 'copy')
    const rsync = `rsync -aHAXS -e 'ssh -p ${server.port}' ${n2.address}:${path}/ ${copy}; sync -f ${copy}`
    times.rsync.push(await timeMs(() => shell(n3, rsync)))
    times.volume.push(await timeMove('big', 'src=big'))
    times.folder.push(await timeMove(path, `type=bind,src=${path}`))
    t.equal(await shell(n3, `diff -r ${copy} ${path}; diff -r ${copy} ${volumeDirectory(n3, 'big')}`), '')
    await lab.volume(/^big\.moved/)
    await lab.swarmctl(`volume rm big n3/${path}`)
    await lab.swarmctl('volume prune --force')
    for (const host of [n2, n3]) await shell(host, `rm -r ${disks.srv}/*`)
  }
  await server.stop()
  for (const [what, all] of Object.entries(times)) t.comment(`${what}: ${median(all)} ms (${all})`)
})

t.test('a sparse file beside an empty one', { ...LONG }, async (t) => {
  const measure = async (command: string, size: string): Promise<{ ms: number; bytes: number }> => {
    const [times, bytes] = [[] as number[], [] as number[]]
    for (let run = 0; run < RUNS; run++) {
      await n2.docker(['volume', 'create', 'holes'])
      await shell(n2, `truncate -s ${size} ${volumeDirectory(n2, 'holes')}/file`)
      await lab.swarmctl('volume ls')
      bytes.push(
        await bytesInto(n3, async () => times.push(await timeMs(() => lab.swarmctl(`volume ${command} holes n3`)))),
      )
      const found = `find ${n3.paths.engineData}/{volumes,swarmd-volumes} -name file -printf '%s bytes in %b blocks'`
      t.equal(await shell(n3, found), `${size} bytes in 0 blocks`)
      if (command === 'move') await lab.volume(/^holes\.moved/)
      await lab.swarmctl('volume rm holes')
      await lab.swarmctl('volume prune --force')
    }
    return { ms: median(times), bytes: median(bytes) }
  }
  for (const command of ['copy', 'move']) {
    const [empty, sparse] = [await measure(command, '0'), await measure(command, String(2 ** 30))]
    const figures = `${sparse.ms} ms and ${sparse.bytes} bytes beside ${empty.ms} ms and ${empty.bytes} bytes`
    t.ok(sparse.bytes < 2 ** 20, `${command} of 1 GiB of holes: ${figures}`)
  }
})

t.test('the pause of a copy', { ...LONG }, async (t) => {
  const measure = async (what: string, files: number): Promise<void> => {
    await fill(n2, 'busy', files)
    const dd = 'dd if=/dev/urandom count=1 conv=notrunc 2>/dev/null'
    // One file changes as a database's does: one of every 100 pages of 8 KiB.
    const script =
      files === 1
        ? `while :; do for i in $(seq 0 1309); do ${dd} bs=8k of=f0000 seek=$((i * 100 + i * 37 % 97)); done; done`
        : `while sleep 0.5; do for i in $(seq 0 9); do ${dd} bs=1M of=f000$i; done; done`
    const mount = 'src=busy,dst=/data,volume-label=io.swarmctl.copy-max-pause=5m'
    await lab.swarmctl(
      `service create --quiet --name busy --no-resolve-image -l io.swarmctl.pull-policy=never --init -w /data --mount ${mount} busybox sh -c`,
      script,
    )
    const pauses: number[] = []
    for (let run = 0; run < RUNS; run++)
      pauses.push(Number(/paused for (\d+)ms/.exec(await lab.swarmctl('volume copy busy n3'))?.[1]))
    t.ok(median(pauses) > 0, `${what}: ${median(pauses)} ms (${pauses})`)
    await cluster.reset('busy')
    await lab.swarmctl('volume rm busy')
  }
  await measure('1,024 files', 1024)
  await measure('one file', 1)
  await useXfs(n2)
  await cluster.lab.loadImages()
  await lab.until('n2 is back', () => lab.swarmctl('volume check'))
  await measure('one file on XFS', 1)
})

t.test('10,000 volumes', { ...LONG }, async (t) => {
  const residentMib = (): number =>
    Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${n1.process('swarmd')?.pid}/status`, 'utf8'))?.[1]) >> 10
  const count = async (): Promise<number> => (await cluster.api<unknown[]>(n1, 'GET', '/swarmd/volumes')).length
  const beforeMib = residentMib()
  for (const host of [n2, n3]) {
    await host.stopEngine()
    await shell(host, `cd ${host.paths.engineData}/volumes; seq -f many%g/_data/x 5000 | xargs mkdir -p`)
  }
  // The time includes the engines' start, because a node reports its volumes as soon as its own engine answers.
  const foundMs = await timeMs(async () => {
    await Promise.all([n2.startEngine(), n3.startEngine()])
    await lab.until(
      'all are recorded',
      async () => (await lab.swarmctl('volume ls -q')) !== '' && (await count()) === 10_000,
    )
  })
  const [storeMs, commandMs] = [await timeMs(count), await timeMs(() => lab.swarmctl('volume ls'))]
  t.equal(await count(), 10_000)
  t.comment(
    `recorded in ${foundMs} ms, listed by the API in ${storeMs} ms, by volume ls in ${commandMs} ms; ${beforeMib} → ${residentMib()} MiB`,
  )
})
