// Which folders a node takes for ones with a missing disk, on real file systems in loop devices. Each verdict is that of a new worker, which
// has only the stored record, as after a boot.

import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { must } from '../../../lab/run.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { DiskProbe } from '../../../src/worker/disks/disk-probe.ts'
import { FolderDisks } from '../../../src/worker/disks/folder-disks.ts'
import { BindContents } from '../../../src/worker/docker/bind-contents.ts'
import { VirtualClock } from '../../sim/world/virtual-clock.ts'

const LOOK_WITHIN_MS = 120_000
t.setTimeout(900_000)

function machine(t: Test) {
  t.setTimeout(300_000)
  const root = mkdtempSync(join(tmpdir(), 'disk-probe-'))
  const shell = (script: string): Promise<string> => must(['bash', '-euc', `cd ${root}; mkdir -p mnt other; ${script}`])
  t.teardown(async () => {
    await shell('for one in mnt other; do while mountpoint -q $one; do umount $one; done; done')
    rmSync(root, { recursive: true })
  })
  const clock = new SystemClock()
  const boot = async (): Promise<FolderDisks> => {
    const access = new DiskProbe(join(root, 'disks.json'), clock)
    const disks = new FolderDisks({ access, onChange: () => {}, clock, log: silentLog })
    await disks.open()
    disks.setWaits({ exceptServices: [] })
    return disks
  }
  /** The file system for which the folder waits after the script. */
  const awaited = async (script: string, folder = 'mnt', running?: FolderDisks): Promise<string | undefined> => {
    await shell(script)
    const disks = running ?? (await boot())
    await disks.look([join(root, folder)], LOOK_WITHIN_MS)
    return disks.absentAround([join(root, folder)])?.fileSystem.name
  }
  return { awaited, boot, root }
}

const make = (type: string, file: string): string => `truncate -s 320M ${file}; mkfs.${type} -q ${file}`

for (const type of ['ext4', 'xfs', 'btrfs'])
  t.test(`${type} is known by its UUID, whichever device it has`, async (t) => {
    const { awaited } = machine(t)
    t.notOk(await awaited(`${make(type, 'a')}; ${make(type, 'b')}; mount -o loop a mnt; echo 1 >mnt/rows`))
    t.match(await awaited('umount mnt'), new RegExp(`^/dev/loop\\d+ \\(${type}, UUID=[\\w-]{36}\\) at /.*/mnt$`))
    t.ok(await awaited('mkdir -p mnt/logs/db'), 'directories in the bare mount point are no data')
    t.ok(await awaited('mount -o loop b mnt'), 'a blank disk in its place')
    const again = 'umount mnt; mount -o loop b other; mount -o loop a mnt'
    t.notOk(await awaited(`${again}; rm mnt/rows`), 'emptied, and on another device')
    t.notOk(await awaited('umount mnt'), 'it had no data any more')
  })

t.test('a running worker tells two disks apart that follow each other on one device', async (t) => {
  const { awaited, boot } = machine(t)
  const disks = await boot()
  await awaited(`${make('ext4', 'a')}; ${make('ext4', 'b')}; mount -o loop a mnt; echo 1 >mnt/rows`, 'mnt', disks)
  t.ok(await awaited('umount mnt; mount -o loop b mnt', 'mnt', disks))
  t.notOk(await awaited('echo 1 >mnt/rows', 'mnt', disks), 'a copy with data counts')
  t.ok(await awaited('umount mnt', 'mnt', disks), 'and is awaited from then on')
})

t.test('the old folder under a disk is no copy of its data, but one that is made later is', async (t) => {
  const { awaited } = machine(t)
  t.notOk(await awaited('echo old >mnt/rows'))
  t.notOk(await awaited(`${make('ext4', 'a')}; mount -o loop a mnt; echo new >mnt/rows`))
  t.ok(await awaited('umount mnt'))
  t.notOk(await awaited('mount -o loop a other; rm mnt/rows; cp -a other/rows mnt'))
})

t.test('a large folder has the inode of its clone, but another device', async (t) => {
  const { awaited, root } = machine(t)
  const fill = `${make('ext4', 'a')}; mount -o loop a mnt; truncate -s 2M mnt/rows; umount mnt`
  await awaited(`${fill}; cp a b; mount -o loop a mnt; mount -o loop b other; ln -s mnt same`)
  const contents = new BindContents(new VirtualClock(), () => {})
  await contents.digestsOf(['mnt', 'same', 'other'].map((name) => join(root, name)))
  t.equal(new Set(Object.values(contents.largeFolders())).size, 1)
  const [own, same, clone] = Object.values(contents.folderDevices())
  t.same([own === same, own === clone], [true, false])
})

t.test('a missing folder or file is judged by its nearest parent, also on a larger clone', async (t) => {
  const { awaited } = machine(t)
  const file = 'mnt/a/b/rows'
  await awaited(`${make('ext4', 'a')}; mount -o loop a mnt; mkdir -p mnt/a/b; echo 1 >${file}`, file)
  t.ok(await awaited('umount mnt', file))
  const clone = 'cp a b; truncate -s 400M b; e2fsck -fp b; resize2fs b; mount -o loop b mnt'
  t.notOk(await awaited(`${clone}; rm -r mnt/a`, file))
})

t.test('a symbolic link counts as its target, even without one', async (t) => {
  const { awaited } = machine(t)
  await awaited(`${make('ext4', 'a')}; mount -o loop a mnt; mkdir mnt/pg; echo 1 >mnt/pg/rows; ln -s mnt/pg pg`, 'pg')
  t.ok(await awaited('umount mnt', 'pg'))
  t.notOk(await awaited('mount -o loop a mnt; rm -r mnt/pg', 'pg'))
})

t.test('a subvolume and a bind mount differ from the file system that they belong to', async (t) => {
  const { awaited } = machine(t)
  const subvolume = `${make('btrfs', 'a')}; mount -o loop a other; btrfs -q subvolume create other/pg; mkdir other/dir`
  await awaited(`${subvolume}; mount -o loop,subvol=pg a mnt; echo 1 >mnt/rows`)
  t.match(await awaited('umount mnt; mount --bind other/dir mnt'), /\[\/pg\] \(btrfs/)
  await awaited('umount mnt; mkdir "my disk"; mount --bind "my disk" mnt; echo 1 >mnt/rows')
  t.match(await awaited('umount mnt'), /\/my disk\] /)
  t.notOk(await awaited('rm "my disk/rows"; mount --bind "my disk" mnt'))
})

t.test('a new tmpfs or overlay is no reason to wait', async (t) => {
  const { awaited } = machine(t)
  const memory = 'mount -t tmpfs tmpfs mnt'
  await awaited(`${memory}; echo 1 >mnt/rows`)
  t.notOk(await awaited('umount mnt'))
  const overlay =
    'mount -t tmpfs tmpfs other; mkdir other/{l,u,w}; mount -t overlay -o lowerdir=other/l,upperdir=other/u,workdir=other/w overlay mnt'
  await awaited(`${overlay}; echo 1 >mnt/rows`)
  t.match(await awaited('umount mnt other'), /^overlay \(overlay\)/)
  t.notOk(await awaited(overlay))
})

t.test('a mount that hangs holds up only its own folders', async (t) => {
  const { awaited, boot, root } = machine(t)
  const [hung, link, sound] = [join(root, 'mnt/pg'), join(root, 'link'), join(root, 'other')]
  await awaited('mkdir mnt/pg; echo 1 >mnt/pg/rows; echo 1 >other/rows; ln -s mnt/pg link', 'link')
  await awaited('true', 'other')
  // No program serves this FUSE mount, so each call waits until the descriptor is closed.
  const fuse = openSync('/dev/fuse', 'r+')
  try {
    const args = ['-i', '-t', 'fuse', '-o', 'fd=3,rootmode=40000,user_id=0,group_id=0', 'hung', join(root, 'mnt')]
    execFileSync('mount', args, { stdio: ['ignore', 'ignore', 'inherit', fuse] })
    const disks = await boot()
    await disks.look([link, ...[1, 2, 3, 4].flatMap((n) => [`${link}/${n}`, `${hung}/${n}`])], 100)
    await disks.look([sound], 30_000)
    t.notOk(disks.absentAround([sound]))
    t.match(disks.absentAround([link]), { isMissing: false })
  } finally {
    closeSync(fuse)
    await must(['umount', '--lazy', '--no-canonicalize', join(root, 'mnt')])
  }
})
