// "make install" into a folder, as a packager runs it, and "make uninstall".

import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../lab/layout.ts'
import { must } from '../lab/run.ts'
import { groups, topCommands } from '../src/cli/registry.ts'
import { builtVersion } from './support/built-version.ts'

t.setTimeout(300_000)
const folder = mkdtempSync(join(tmpdir(), 'install-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const run = (script: string) =>
  must([join(projectRoot, 'scripts', script)], {
    env: { PATH: process.env.PATH, DESTDIR: join(folder, 'root'), PREFIX: '/usr' },
  })
const installed = (name: string) => join(folder, 'root/usr', name)
const page = (name: string) => readFileSync(installed(`share/man/${name}`), 'utf8')

await run('install.sh')

t.test('installed programs run', async (t) => {
  const { version } = builtVersion()
  t.equal(await must([installed('bin/swarmctl'), '--version']), `swarmctl version ${version}\n`)
  t.equal(await must([installed('bin/swarmd'), '--version']), `${version}\n`)
})

t.test('swarmctl starts with its launcher', async (t) => {
  t.equal(realpathSync(installed('bin/swarmctl')), realpathSync(installed('libexec/swarmctl/swarmctl-launcher.cjs')))
})

t.test('every file that a guide takes from the installation is there', async (t) => {
  const guides = join(projectRoot, 'docs/guides')
  const named = readdirSync(guides).flatMap(
    (guide) => readFileSync(join(guides, guide), 'utf8').match(/(?<= \/usr\/)share\/(?:doc\/)?swarmctl\S*/g) ?? [],
  )
  t.ok(named.length >= 5)
  t.same(
    named.filter((path) => !existsSync(installed(path))),
    [],
  )
})

t.test('an upgrade removes the cache file of a released version', async (t) => {
  const cache = installed('libexec/swarmctl/swarmctl.cache')
  writeFileSync(cache, '')
  await run('install.sh')
  t.notOk(existsSync(cache))
})

t.test('needrestart leaves every service of swarmd alone, and no other', async (t) => {
  const units = readdirSync(installed('../etc/systemd/system')).filter((name) => name.endsWith('.service'))
  const script =
    'do shift; for $unit (@ARGV) { $unit =~ $_ && !$nrconf{override_rc}{$_} and print "$unit " for keys %{$nrconf{override_rc}} }'
  const file = installed('../etc/needrestart/conf.d/swarmctl.conf')
  t.equal(await must(['perl', '-e', script, file, ...units, 'swarmdb.service']), `${units.join(' ')} `)
})

t.test('man pages describe every command and option', async (t) => {
  const commands = await Promise.all(
    groups.map(async ({ name, load }) => (await load()).map((command) => `${name} ${command.name}`)),
  )
  const headings = [...page('man1/swarmctl.1').matchAll(/^\.SS swarmctl (.*)$/gm)].map(([, name]) => name)
  t.same(
    headings,
    [...commands.flat(), ...topCommands.map(({ name }) => name)].map((name) => name.replaceAll('-', '\\-')),
  )
  t.match(page('man1/swarmctl.1'), /\\-\\-endpoint\\-mode string/)
  t.match(page('man8/swarmd.8'), /\\-\\-metrics\\-addr/)
  t.match(page('man8/swarmd-net.8'), /\\-\\-state\\-dir/)
})

t.test(
  "systemd's programs lie in libexec, where SELinux lets it start them, and their released paths work",
  async (t) => {
    for (const name of ['swarmd', 'swarmd-net']) {
      const unit = readFileSync(join(folder, `root/etc/systemd/system/${name}.service`), 'utf8')
      const started = realpathSync(join(folder, 'root', /^ExecStart=(\S+)/m.exec(unit)?.[1] ?? ''))
      t.equal(started, join(realpathSync(installed('')), `libexec/swarmctl/${name}.mjs`))
      t.equal(realpathSync(installed(`lib/swarmctl/${name}.mjs`)), started)
    }
  },
)

t.test('both units outweigh a container, and are spared when memory runs out', async (t) => {
  for (const name of ['swarmd', 'swarmd-net']) {
    const unit = readFileSync(join(folder, `root/etc/systemd/system/${name}.service`), 'utf8')
    for (const line of [/^CPUWeight=1000$/m, /^IOWeight=1000$/m, /^OOMScoreAdjust=-\d+$/m, /^OOMPolicy=continue$/m])
      t.match(unit, line)
  }
})

t.test(
  'the .rpm owns every file, and no folder of the system',
  { skip: !existsSync('/usr/bin/rpmbuild') && 'rpmbuild is not installed' },
  async (t) => {
    const [tree, top] = [join(folder, 'tree'), join(folder, 'rpm')]
    mkdirSync(join(tree, 'etc/default'), { recursive: true })
    writeFileSync(join(tree, 'etc/default/swarmd'), '')
    await must(['cp', '-a', installed(''), tree])
    await must(['cp', '-a', installed('../etc/needrestart'), join(tree, 'etc')])
    const spec = readFileSync(join(projectRoot, 'packaging/rpm/swarmctl.spec'), 'utf8')
    writeFileSync(join(folder, 'spec'), spec.replaceAll('@UNITS@', '').replaceAll('@VERSION@', '1'))
    const settings = [`_topdir ${top}`, `tree ${tree}`, '_rpmfilename made.rpm', '_binary_payload w0.ufdio']
    // fails for a file that the package does not list
    await must(['rpmbuild', '-bb', ...settings.flatMap((each) => ['--define', each]), join(folder, 'spec')])
    const format = '[%{FILEMODES:perms} %{FILENAMES}\\n]'
    const listed = await must(['rpm', '--dbpath', top, '-qp', '--queryformat', format, join(top, 'RPMS/made.rpm')])
    const topFolders = listed.match(/(?<=^d\S+ ).*/gm)?.filter((path) => !path.startsWith('/usr/share/swarmctl/'))
    t.same(topFolders, ['/usr/lib/swarmctl', '/usr/libexec/swarmctl', '/usr/share/swarmctl'])
  },
)

t.test('"make uninstall" removes all files', async (t) => {
  await run('uninstall.sh')
  t.same(readdirSync(join(folder, 'root')), [])
})
