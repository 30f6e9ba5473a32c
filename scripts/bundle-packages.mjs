// Bundles the npm packages that many tests import into build/node_modules, where the compiled files find them first. Each test
// process would spend half a second on finding and reading the hundreds of files of these packages.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { STUBS } from './stubs.mjs'

const FOLDER = 'build/node_modules'
/** The entries of each package, with the names that are imported. `*` does not include `default`, and fails for CommonJS. */
const PACKAGES = {
  dockerode: { '.': '{ default }' },
  'fast-check': { '.': '{ default }' },
  msgpackr: { '.': '*' },
  pino: { '.': '{ pino }' },
  tap: { '.': '{ default }' },
  'tar-stream': { '.': '{ extract, pack }' },
  yargs: { '.': '{ default }', './helpers': '*' },
}
/** In a process that runs several test files, `t` is the test of the present file: see test/runner/run-group.ts. */
const TAP = `import root from '../@tapjs/index.mjs'
let t = root
export { t as default }
export const enterFile = (file) => { t = file }
`

async function bundleEntry(name, entry, names) {
  const file = entry === '.' ? './index.mjs' : `${entry}.mjs`
  // As the place of a failure, tap reports the first line of the stack that is not below node_modules/@tapjs.
  const isTap = name === 'tap'
  await build({
    stdin: { contents: `export ${names} from '${join(name, entry)}'`, resolveDir: '.' },
    outfile: join(FOLDER, isTap ? '@tapjs' : name, file),
    bundle: true,
    platform: 'node',
    format: 'esm',
    plugins: isTap ? [] : STUBS,
    banner: { js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url)" },
  })
  if (isTap) writeFileSync(join(FOLDER, name, file), TAP)
  return [entry, file]
}

rmSync(FOLDER, { recursive: true, force: true })
for (const [name, entries] of Object.entries(PACKAGES)) {
  mkdirSync(join(FOLDER, name), { recursive: true })
  const exports = await Promise.all(Object.entries(entries).map(([entry, names]) => bundleEntry(name, entry, names)))
  writeFileSync(join(FOLDER, name, 'package.json'), JSON.stringify({ name, exports: Object.fromEntries(exports) }))
}
