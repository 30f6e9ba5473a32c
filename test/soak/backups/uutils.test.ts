// Ubuntu has replaced GNU's coreutils by uutils. Backups, copies and moves of a busy volume work with those, also from a disk with reflinks.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { machine, tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { shell, useXfs, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'

const PACKAGES =
  'rust-coreutils libc6 libgcc-s1 libselinux1 libpcre2-8-0 libonig5 libssl3t64 libzstd1 zlib1g libsystemd0 libcap2'
const PROGRAMS = ['cat', 'cp', 'du', 'nice', 'rm', 'stat', 'sync', 'touch']
const WRITER = 'while usleep 50000; do dd if=/dev/urandom of=/d/table bs=4k count=1 conv=notrunc 2>/dev/null; done'

t.setTimeout(1_200_000)
const root = join(projectRoot, '.build/tools/uutils')
await must(
  ['bash', join(projectRoot, 'lab/unpack-release.sh'), 'sid', root, 'usr/bin/coreutils', ...PACKAGES.split(' ')],
  { timeoutMs: 600_000 },
)
const folder = mkdtempSync(join(tmpdir(), 'uutils-'))
mkdirSync(join(folder, 'bin'))
const libraries = `${root}/usr/lib/${machine()}-linux-gnu`
for (const program of PROGRAMS) {
  const script = `exec ${libraries}/ld-linux-*.so.? --library-path ${libraries} ${root}/usr/bin/coreutils ${program} "$@"`
  writeFileSync(join(folder, 'bin', program), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
}
process.env.PATH = `${folder}/bin:${process.env.PATH}`
const name = process.env.SWARMCTL_E2E_NAME ?? 'e2euutils'
const dir = defaultLabDir(name)
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(folder, { recursive: true })
})
const hosts = await Lab.up({ name, dir, managers: 1, workers: 1, images: false })
const [n1, n2] = hosts.hosts as [LabHost, LabHost]
await useXfs(n2)
await hosts.loadImages()
const lab = new VolumeLab(await Cluster.form(hosts))

t.test('a large file that is being written keeps its attributes', { timeout: 1_200_000 }, async (t) => {
  const environment = `/proc/${n1.process('swarmd')?.pid}/environ`
  t.match(await must(['grep', '-z', '^PATH=', environment]), `${folder}/bin:`)
  t.match(await shell(n1, 'cp --version'), 'uutils')
  writeFileSync(join(folder, 'key'), 'a password\n')
  await lab.swarmctl(`backup init ${folder}/repository --password-file ${folder}/key`)
  await lab.swarmctl('node update --availability pause n2')
  const flags = '--no-resolve-image -l io.swarmctl.pull-policy=never --init --mount src=data,dst=/d'
  await lab.swarmctl(`service create --quiet --name db ${flags} busybox sh -c`, WRITER)
  await lab.swarmctl('node update --availability active n2')
  await shell(
    n1,
    `cd ${volumeDirectory(n1, 'data')}; head -c 8M /dev/urandom >>table; chown 12:34 table; chmod 640 table
     setfattr -n user.note -v hello table .; setfacl -m u:77:r table; mkfifo pipe; echo x >one; ln one two`,
  )
  const describe = (host: LabHost): Promise<string> =>
    shell(
      host,
      `cd ${volumeDirectory(host, 'data')}; find . -printf '%p %y %U:%G %m %n\\n' | sort; getfattr -d -m '^(user|system)' . table; tail -c 4M table | cksum`,
    )
  const before = await describe(n1)
  for (const host of [n2, n1]) {
    t.match(await lab.swarmctl('backup run'), /data: snapshot .* paused for [1-9]/)
    await lab.swarmctl(`volume copy data ${host.name}`)
    await lab.swarmctl(`volume move data ${host.name}`)
    await lab.runningOn('db', host)
    t.equal(await describe(host), before, `on ${host.name}`)
  }
})
