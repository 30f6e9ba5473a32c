// Backups and restores on a real ext4 disk that is 85 % full, into an append-only store.
// A run takes one restic for the write through mmap (sampler.ts).

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { NEW_RESTIC, startAppendOnlyStore } from '../../support/backup-stores.ts'
import { sampler } from '../support/sampler.ts'

const LONG = { timeout: 1_200_000 }
/** Counts in the first bytes of a file through mmap, until its input ends. Only a flush makes such writes change the file's times. */
const MAPPED_WRITER = `
import mmap, select, sys
file = open(sys.argv[1], 'r+b'); pages = mmap.mmap(file.fileno(), 4096)
for count in range(6000):
    pages[:8] = b'%8d' % count
    if count == 0: print(flush=True)
    if select.select([sys.stdin], [], [], 0.1)[0]: break`

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2edisk'
t.setTimeout(3_600_000)
const hosts = await namedLab(t, name, { managers: 1, workers: 0, images: false })
const [n1] = hosts.hosts as [LabHost]
const { engineData } = n1.paths
await n1.powerOff()
await n1.powerOn()
await shell(n1, `cd ${n1.paths.dir}; truncate -s 300M disk; mkfs.ext4 -q -m0 disk; mount -o loop disk ${engineData}`)
await n1.boot()
await hosts.loadImages()
const lab = new VolumeLab(await Cluster.form(hosts))
const store = await startAppendOnlyStore(hosts, join(n1.paths.dir, 'store'))
t.teardown(() => store.kill())
await lab.swarmctl('backup init', ...store.args)

const [photos, db] = [volumeDirectory(n1, 'photos'), volumeDirectory(n1, 'db')]
const hook = 'volume-label=io.swarmctl.copy-hook=echo >>/db/hooked'
await lab.swarmctl(
  'service create --quiet --name app --no-resolve-image -l io.swarmctl.pull-policy=never --init --mount src=photos,dst=/p',
  ...['--mount', `src=db,dst=/db,${hook}`, 'busybox', 'sh', '-c'],
  'while usleep 100000; do [ -e /db/script ] && . /db/script; done',
)
await shell(
  n1,
  `echo rows >${db}/rows; head -c 8M /dev/urandom >${photos}/first
   set -- $(df -B1 --output=used,avail ${engineData} | tail -1); yes | head -c $((($1 + $2) * 85 / 100 - $1)) >${photos}/large`,
)
const usedPercent = async (): Promise<number> =>
  Number.parseInt(await shell(n1, `sync -f ${engineData}; df --output=pcent ${engineData} | tail -1`), 10)
const sums = (): Promise<string> => shell(n1, `cd ${photos}; cksum *`)
const run = async (): Promise<{ readonly code: number | null; readonly stdout: string }> =>
  n1.swarmctl(['backup', 'run'])

/** Has the service run this ten times a second. */
const repeat = (script: string): Promise<string> =>
  shell(n1, `echo '${script}' >${db}/next; mv ${db}/next ${db}/script`)
const dump = async (host: string, path: string): Promise<string> =>
  (await store.restic('dump', `--host=${host}`, '--tag=kind=volume', 'latest', `/data/${path}`)).stdout

async function writeMapped(t: Test, path: string): Promise<() => Promise<void>> {
  const [program = '', ...args] = n1.execArgv(['python3', '-c', MAPPED_WRITER, path])
  const writer = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(writer, 'close')
  const stop = async (): Promise<void> => {
    writer.stdin.end()
    await ended
  }
  t.teardown(stop)
  await once(writer.stdout, 'data')
  return stop
}

t.test('quiet volumes are stored in place, after their hook, without a pause', LONG, async (t) => {
  t.ok((await usedPercent()) >= 85)
  t.match(await run(), { code: 0, stdout: /db: snapshot .* paused for 0ms\n.*photos: snapshot .* paused for 0ms\n/ })
  t.equal(await dump('db', 'hooked'), '\n')
  t.ok((await usedPercent()) <= 87)
})

t.test('a snapshot without room beside the data replaces it, and the repository keeps that data', LONG, async (t) => {
  const stored = await sums()
  await shell(n1, `rm ${photos}/first; echo later >${photos}/later`)
  const replaced = await sums()
  const output = await lab.swarmctl('backup restore photos')
  t.equal(await sums(), stored)
  await lab.runningOn('app', n1)
  const [, undo = ''] = /`swarmctl (backup restore n1\/photos --at \w+)` goes back/.exec(output) ?? []
  await lab.swarmctl(undo)
  t.equal(await sums(), replaced)
  await lab.swarmctl('backup restore --force photos')
  t.equal(await sums(), stored, 'the replaced data is not the last snapshot')
})

t.test('a small busy volume is copied beside the large quiet one', LONG, async (t) => {
  await repeat('echo >>/db/log')
  t.match(await run(), { code: 0, stdout: /db: snapshot .* paused for [1-9]/ })
})

t.test('of a large volume, only the busy files and folders are copied, at one moment', LONG, async (t) => {
  await shell(
    n1,
    `cd ${photos}; mkdir -p 'a [b]/quiet*' 'a [b]/busy' album; echo kept >'a [b]/quiet*/file'; ln -s /etc 'a [b]/link'; mv large album
     chown 12:34 . 'a [b]'; chmod 2750 . 'a [b]'; setfattr -n user.note -v hello . 'a [b]'`,
  )
  const describe = (folder: string): Promise<string> =>
    shell(
      n1,
      `cd ${folder}; find . -ignore_readdir_race ! -name '*.new' -printf '%p %y %U:%G %m %l\\n' | sort; getfattr -d . a*; cksum a*/q*/* album/*`,
    )
  const [target, count] = [join(n1.paths.dir, 'restored'), 'i=$((i + 1))']
  const append = (path: string): string => `echo $i >>"${path}"`
  const replace = (path: string): string => `echo $i >"${path}.new"; mv "${path}.new" "${path}"`
  for (const write of [append, replace]) {
    await repeat([count, write('/p/count'), write('/p/a [b]/busy/count'), write('/db/count')].join('; '))
    t.match(await run(), { code: 0, stdout: /photos: snapshot .* paused for [1-9]/ })
    const texts = [await dump('photos', 'count'), await dump('photos', 'a [b]/busy/count'), await dump('db', 'count')]
    const counts = texts.map((text) => Number(text.trim().split('\n').at(-1)))
    t.ok(
      counts[0]! > 0 && counts.every((one, at) => one <= (counts[at - 1] ?? one) && one >= counts[0]! - 1),
      `${counts}`,
    )
    await store.restic('restore', '--host=photos', '--tag=kind=volume', 'latest', '--target', target)
    t.equal(await describe(`${target}/data`), await describe(photos))
    await shell(n1, `rm -r ${target}`)
  }
})

t.test('a busy volume without room gets a marked snapshot, which only its id restores', LONG, async (t) => {
  await repeat('echo >>/p/album/large; echo >>/p/log')
  const { code, stdout } = await run()
  t.match({ code, stdout }, { code: 1, stdout: 'n1/db: snapshot' })
  const [, id = ''] =
    /n1\/photos: FAILED: its snapshot (\w+) is marked as inconsistent, because .* room/.exec(stdout) ?? []
  t.match(await lab.swarmctl('backup ls photos'), new RegExp(`${id} +inconsistent`))
  t.notMatch(await lab.swarmctl('backup restore --dry-run photos'), id)
  t.match(await lab.swarmctl(`backup restore --dry-run photos --at ${id}`), `the snapshot ${id} is inconsistent`)
  t.match((await store.restic('dump', '--host=photos@inconsistent', id, '/data/log')).stdout, /^\n+$/)
  await repeat(':')
})

const someOf = sampler(t)
for (const restic of someOf(NEW_RESTIC ? ['/usr/bin/restic', NEW_RESTIC] : ['/usr/bin/restic'])) {
  t.test(`a write through mmap is seen, and the next snapshot has it, with ${restic}`, LONG, async (t) => {
    await shell(n1, `mount --bind ${restic} /usr/bin/restic`)
    const stop = await writeMapped(t, `${photos}/album/large`)
    t.match(await run(), { code: 1, stdout: /photos: FAILED: its snapshot \w+ is marked/ })
    await stop()
    t.match(await run(), { code: 0 })
    const target = join(n1.paths.dir, 'restored')
    await store.restic('restore', '--host=photos', '--tag=kind=volume', 'latest', '--target', target)
    t.equal(await shell(n1, `cmp ${target}/data/album/large ${photos}/album/large; rm -r ${target}`), '')
  })
}
