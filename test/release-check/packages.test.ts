// Every package of a release on a bare Debian 12 that has neither Node.js nor an engine, and upgrades: from released
// packages, and from the last state of this project that had none, with the data that it wrote.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { debianMirror } from '../../lab/engine-releases.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must, run } from '../../lab/run.ts'
import { tryPackages } from '../e2e/support/package-machine.ts'

const LIMIT_MS = 3_000_000
const OLDER = '0fdf19c'
const RELEASED = '57b85b2'
/** Stands in for the package of Fedora and RHEL that owns the system's folders, with their modes there. */
const FILESYSTEM_SPEC = `Name: filesystem
Version: 1
Release: 1
Summary: The system's folders
License: none
%description
%install
mkdir -p %{buildroot}/usr/bin %{buildroot}/usr/lib
%files
%dir %attr(555,root,root) /usr/bin
%dir %attr(555,root,root) /usr/lib
`

t.setTimeout(LIMIT_MS)
const folder = mkdtempSync(join(tmpdir(), 'packages-'))
const root = join(folder, 'root')
t.teardown(() => rmSync(folder, { recursive: true, force: true }))

t.test('a bare Debian runs a stack from each package', async (t) => {
  const older = join(folder, 'older.deb')
  await must([join(projectRoot, 'test/release-check/older-package.sh'), OLDER, older], { timeoutMs: LIMIT_MS })
  await must(['mmdebstrap', '--quiet', '--variant=minbase', 'bookworm', root, await debianMirror()], {
    timeoutMs: LIMIT_MS,
  })
  const released = [
    join(projectRoot, 'test/release-check/released-packages.sh'),
    RELEASED,
    join(root, 'packages/released'),
  ]
  await must(released, { timeoutMs: LIMIT_MS })
  mkdirSync(join(root, 'packages/filesystem'))
  writeFileSync(join(folder, 'spec'), FILESYSTEM_SPEC)
  const settings = [`_topdir ${folder}/rpm`, `_rpmdir ${root}/packages/filesystem`, '_rpmfilename filesystem.rpm']
  await must(['rpmbuild', '-bb', ...settings.flatMap((each) => ['--define', each]), join(folder, 'spec')])
  const { facts, output } = await tryPackages(root, older, ['--bare', 'deb', 'archive', 'released', 'rpm'], LIMIT_MS)
  t.same(
    facts,
    [
      'apt installs the package and what it needs',
      'an upgrade restarts no container and loses no request',
      'a node that is in a swarm keeps its package',
      'removing keeps the configuration, purging leaves nothing',
      'the archive runs a stack',
      'the .deb takes over from the archive and restarts no container',
      'the released .deb is upgraded',
      'the released archive is upgraded',
      'the released .rpm is upgraded',
      'the .rpm runs a stack',
      'the .rpm is removed once the node has left',
    ],
    output,
  )
})

t.test('rpmlint finds no error but the missing signature', async (t) => {
  const packages = join(projectRoot, 'dist/packages')
  const rpms = readdirSync(packages).filter((name) => name.endsWith('.rpm'))
  const { stdout } = await run(['rpmlint', ...rpms], { cwd: packages })
  t.same(stdout.match(/(?<= E: ).*/g), ['no-signature'], stdout)
})
