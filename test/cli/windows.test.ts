// The bundled swarmctl with the paths of Windows (as-windows.ts), against swarmd's API and a real store.

import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { run } from '../../lab/run.ts'
import { decodePack } from '../../src/api/stacks/file-pack.ts'
import { PROJECT_PATH_LABEL } from '../../src/api/stacks/project-files.ts'
import { contextFile } from '../../src/cli/docker/docker-config.ts'
import { project } from './up-project.ts'

const COMPOSE = `services:
  web:
    image: nginx
    volumes:
      - ./conf/site:/etc/nginx/conf.d
      - .\\conf\\extra.conf:/etc/extra.conf:ro
      - ../shared:/shared:ro
      - ~/notes:/notes:ro
      - D:\\keys:/keys:ro
      - /srv/media:/media
`
const { root, socket, store, container } = await project(t, {
  'compose.yaml': COMPOSE.replaceAll('\n', '\r\n'),
  'conf/site/more/a.conf': 'a',
  'conf/extra.conf': 'b',
  'src/lib/a.js': '',
  '.dockerignore': 'src/tmp\r\n',
})
const drives = dirname(root)
const place = (path: string): string => {
  mkdirSync(dirname(join(drives, path)), { recursive: true })
  return join(drives, path)
}
process.chdir(drives)
renameSync(root, place('C/Users/A B/My.Shop'))
const shop = (name: string): string => place(`C/Users/A B/My.Shop/${name}`)
for (const path of ['C/Users/A B/shared/x', 'C/Users/A B/notes/x', 'D/keys/x']) writeFileSync(place(path), 'x')
symlinkSync('more/a.conf', shop('conf/site/link'))
symlinkSync(socket, place('pipe/cluster'))
writeFileSync(place('C/Users/A B/.docker/config.json'), '{"currentContext":"desktop"}')
writeFileSync(
  place(contextFile('C/Users/A B/.docker', 'desktop')),
  JSON.stringify({ Endpoints: { docker: { Host: 'npipe:////./pipe/cluster' } } }),
)

function onWindows(program: string, ...words: readonly string[]) {
  const env = { WINDOWS_DRIVES: drives, WINDOWS_FOLDER: 'c:\\Users\\A B\\My.Shop', USERPROFILE: 'C:\\Users\\A B' }
  // The program is read first, because Node's loader uses the functions that as-windows.ts replaces.
  const script = `const text = (await import('node:fs')).readFileSync(process.argv[1], 'utf8')
    await import('${join(import.meta.dirname, 'as-windows.js')}')
    const meta = JSON.stringify({ url: 'file://' + process.argv[1], filename: process.argv[1] })
    new Function(text.replace(/^#!.*/, '').replace('import.meta', meta))()`
  return run([process.execPath, '--input-type=module', '--eval', script, '--', program, ...words], { env })
}
const swarmctl = (...words: readonly string[]) => onWindows(join(projectRoot, 'dist/swarmctl.mjs'), ...words)

/** Runs a script that imports sources of the client, and parses what it prints. */
async function evaluate(contents: string): Promise<unknown> {
  const outfile = place('script.cjs')
  const stdin = { contents, resolveDir: join(projectRoot, 'src/cli') }
  const banner = { js: `const require = process.getBuiltinModule('node:module').createRequire('/')` }
  buildSync({ stdin, outfile, banner, bundle: true, platform: 'node', format: 'cjs' })
  const { stdout, stderr } = await onWindows(outfile)
  return stderr || JSON.parse(stdout)
}

t.test('the context in the profile leads to a named pipe', async (t) => {
  t.match(await swarmctl('node', 'ls'), { code: 0, stdout: /manager-1/ })
  t.match(await swarmctl('version'), { code: 0, stdout: /OS\/Arch: +windows/ })
  t.match(await swarmctl('-c', 'default', 'node', 'ls'), { code: 1, stderr: /^No cluster is selected.*\n.*-H ssh:/ })
})

t.test('up gives the cluster the names and paths that it gets from Linux', async (t) => {
  t.match(await swarmctl('up', '-d', '--resolve-image', 'never'), { code: 0 })
  t.match(container('myshop_web').Mounts, [{ Type: 'bind', Source: '/srv/media', Target: '/media' }])
  const secrets = new Map(store.list('secret').map(({ spec }) => [spec.Labels?.[PROJECT_PATH_LABEL] ?? '', spec.Data]))
  t.same([...secrets.keys()].sort(), ['../notes', '../shared', 'D:/keys', 'conf/extra.conf', 'conf/site'])
  t.match(decodePack(Buffer.from(secrets.get('conf/site') ?? '', 'base64')), [
    { kind: 'folder', mode: 0o755 },
    { path: 'link', target: /^more\/a.conf$/ },
    { path: 'more', mode: 0o755 },
    { path: 'more/a.conf', mode: 0o755 },
  ])
})

t.test('a link that leaves the project does not travel', async (t) => {
  symlinkSync('../../../shared/x', shop('conf/site/out'))
  t.match(await swarmctl('up', '-d', '--resolve-image', 'never'), {
    code: 1,
    stderr: '/conf/site/out cannot travel with the release',
  })
})

t.test('data gets the volume and subpath that it gets from Linux', async (t) => {
  const text = 'services: {db: {image: db, volumes: [./data/db:/db, ./data/db/logs/today:/logs, ~/cache:/cache]}}'
  const mounts = await evaluate(`import { loadProject } from './commands/up/load-project.ts'
    const settings = { directory: process.cwd(), environment: { HOME: process.env.USERPROFILE }, envFiles: [], isProject: true }
    const files = [{ name: 'compose.yaml', text: '${text}' }]
    const { model } = loadProject({ name: 'shop', files, settings }, { folders: [], composeMounts: [], hasVolume: () => false, kindAt: () => undefined })
    console.log(JSON.stringify(model.services.get('db').volumes.map(({ source, volume }) => [source, volume.subpath])))`)
  t.match(mounts, [[/^dir-data\.db$/], [/^dir-data\.db$/, /^logs\/today$/], [/^dir-cache\.\./]])
})

t.test('stack watch finds files, leaves out the ignored ones, and sends paths of Linux', async (t) => {
  for (const name of ['src/tmp/a', 'src/lib/old/a', 'one.txt']) writeFileSync(shop(name), '')
  const watch = [
    { path: 'src', action: 'sync', target: '/app', ignore: ['lib\\old'] },
    { path: 'one.txt', action: 'sync', target: '/etc/' },
    { path: 'Z:\\absent', action: 'sync', target: '/z' },
  ]
  const text = JSON.stringify({ services: { web: { build: '.', develop: { watch } } } })
  const sent = await evaluate(`import { loadCompose } from './compose/load.ts'
    import { FileWatcher } from './commands/stack/watch/file-watcher.ts'
    import { readRules } from './commands/stack/watch/read-rules.ts'
    import { readBatch } from './commands/stack/watch/sync-batch.ts'
    import { concerns, looksInto, reactionsTo } from './commands/stack/watch/watch-rule.ts'
    const files = [{ name: 'compose.yaml', text: ${JSON.stringify(text)} }]
    const { model } = loadCompose(files, { directory: process.cwd(), environment: {}, envFiles: [] })
    const rules = readRules(model.services, {}, () => {})
    const any = (test) => (path) => rules.some((rule) => test(rule, path))
    const paths = rules.map(({ path }) => path)
    const watcher = new FileWatcher({ paths, concerns: any(concerns), looksInto: any(looksInto), maxFiles: 99, warn() {} })
    watcher.close()
    const { written } = readBatch(reactionsTo(rules, watcher.found)[0].copies, console.error)
    console.log(JSON.stringify(written.map(({ target, header }) => target + ' ' + header.mode.toString(8))))`)
  t.same(sent, ['/app/lib 755', '/app/lib/a.js 755', '/etc/one.txt 755'])
})

t.test('the page refuses a file with a relative mount', async (t) => {
  const refusal = await evaluate(`import { requireSelfContained } from './ui/self-contained.ts'
    requireSelfContained('services: {web: {image: nginx, volumes: [./a:/a]}}', { stack: 'shop', environment: {} })`)
  t.match(refusal, /mounts a relative path/)
})

t.test('the daemons say that they need Linux', async (t) => {
  for (const program of ['swarmd', 'swarmd-net'])
    t.match(await onWindows(join(projectRoot, `dist/${program}.mjs`)), { code: 1, stderr: /runs only on Linux/ })
})
