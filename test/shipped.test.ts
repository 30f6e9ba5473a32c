// What we ship says what it contains: the licenses and bills of materials in dist/, and the checks of the build that keep them true.

import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build, type Metafile, type Plugin } from 'esbuild'
import t, { type Test } from 'tap'
import { projectRoot } from '../lab/layout.ts'
import { must } from '../lab/run.ts'

interface Bill {
  readonly components: readonly { readonly name: string; readonly version: string; readonly type: string }[]
}

const { bundledLibraries } = (await import(join(projectRoot, 'scripts/bundled-libraries.mjs'))) as {
  readonly bundledLibraries: (metafiles: readonly Metafile[]) => readonly { purl: string; text: string }[]
}
const { STUBS, requireStubsApplied } = (await import(join(projectRoot, 'scripts/stubs.mjs'))) as {
  readonly STUBS: Plugin[]
  readonly requireStubsApplied: (metafiles: readonly Metafile[]) => void
}

const PROGRAMS = ['swarmctl', 'swarmd', 'swarmd-net']
const read = (path: string): string => readFileSync(path, 'utf8')
const componentsOf = (path: string): Bill['components'] => (JSON.parse(read(path)) as Bill).components
const namesIn = (path: string): readonly string[] => componentsOf(path).map(({ name }) => name)

/** Bundles the first of these files, whose paths begin below node_modules. */
async function bundled(t: Test, files: Readonly<Record<string, string>>): Promise<Metafile> {
  const folder = join(t.testdir(), 'node_modules')
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
  const entryPoints = [join(folder, Object.keys(files)[0] ?? '')]
  return (await build({ entryPoints, bundle: true, write: false, metafile: true, plugins: STUBS, logLevel: 'silent' }))
    .metafile
}

t.test("a program's bill has the packages that its code names, and each library has its license text", async (t) => {
  for (const program of PROGRAMS) {
    const names = namesIn(`dist/${program}.cdx.json`)
    const inCode = new Set(
      read(`dist/${program}.mjs`).match(/(?<="[\w/@.-]*node_modules\/)(?:@[\w-]+\/)?[\w.-]+(?=\/)/g),
    )
    t.ok(inCode.has('ws'), `${program}: ${inCode.size} packages in the code`)
    t.same(
      [...inCode].filter((name) => !names.includes(name)),
      [],
    )
    const legal = read(`dist/${program}.mjs.LEGAL.txt`)
    t.same(
      componentsOf(`dist/${program}.cdx.json`).filter(({ name, version }) => !legal.includes(`\n${name} ${version} (`)),
      [],
    )
    t.ok(legal.includes(read('node_modules/ws/LICENSE').trim()))
  }
})

t.test('the addon counts for swarmd, and the page for swarmctl', async (t) => {
  const having = (name: string) => PROGRAMS.filter((program) => namesIn(`dist/${program}.cdx.json`).includes(name))
  for (const name of ['leveldb', 'snappy', 'napi-macros']) t.same(having(name), ['swarmd'], name)
  t.same(having('preact'), ['swarmctl'])
  t.same(having('ssh2'), [], 'a package that a stub replaces')
  t.match(read('dist/swarmd.mjs.LEGAL.txt'), 'The LevelDB Authors')
})

t.test(
  "a package's bill has the programs and their libraries, and Node.js only if the package brings it",
  async (t) => {
    const all = new Set([...PROGRAMS, ...PROGRAMS.flatMap((program) => namesIn(`dist/${program}.cdx.json`))])
    t.same(new Set(namesIn('dist/package.cdx.json')), all)

    const folder = t.testdir({ dist: { node: '' } })
    cpSync('scripts/install.sh', join(folder, 'scripts/install.sh'))
    symlinkSync(join(projectRoot, 'packaging'), join(folder, 'packaging'))
    for (const name of readdirSync('dist')) symlinkSync(join(projectRoot, 'dist', name), join(folder, 'dist', name))
    await must([join(folder, 'scripts/install.sh')], {
      env: { PATH: process.env.PATH, DESTDIR: folder, PREFIX: '/usr' },
    })
    const installed = join(folder, 'usr/libexec/swarmctl')
    t.same(new Set(namesIn(join(installed, 'package.cdx.json'))), new Set([...all, 'node']))
    t.same(namesIn(join(installed, 'swarmd.cdx.json')), namesIn('dist/swarmd.cdx.json'))
  },
)

const A_PACKAGE = {
  '@a/b/index.js': 'console.log(1)',
  '@a/b/package.json': JSON.stringify({ name: '@a/b', version: '1.0.0', license: 'MIT' }),
}

t.test("a library's text has its license and its notice", async (t) => {
  const metafile = await bundled(t, { ...A_PACKAGE, '@a/b/license.md': 'terms\n', '@a/b/NOTICE': 'credits' })
  t.has(bundledLibraries([metafile]), [{ purl: 'pkg:npm/%40a/b@1.0.0', text: 'terms\n\ncredits' }])
})

for (const [what, files, message] of [
  ['no license text', { '@a/b/NOTICE': 'credits' }, /@a\/b@1.0.0 has no license text/],
  ['an empty license text', { '@a/b/LICENSE': '\n' }, /has no license text/],
  ['no license name', { '@a/b/LICENSE': 'terms', '@a/b/package.json': '{}' }, /names no license/],
  ['an unknown addon', { '@a/b/LICENSE': 'terms', '@a/b/binding.gyp': '' }, /has an addon/],
] as const) {
  t.test(`a package with ${what} fails the build`, async (t) => {
    const metafile = await bundled(t, { ...A_PACKAGE, ...files })
    t.throws(() => bundledLibraries([metafile]), message)
  })
}

t.test('the patch of yargs fails the build if its text has changed', async (t) => {
  const shim = { 'yargs/lib/platform-shims/esm.mjs': 'console.log(process.cwd(), "../../translations")' }
  await t.rejects(bundled(t, shim), /no longer applies: it expects \.\.\/\.\.\/\.\.\/locales once/)
})

t.test('a patch or stub whose module has another name fails the build', async (t) => {
  const metafile = await bundled(t, { 'yargs/lib/shim.mjs': 'require("node-gyp-build")' })
  t.throws(() => requireStubsApplied([metafile]), /no longer applies to yargs, ssh2, /)
})
