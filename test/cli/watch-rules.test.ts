// From `develop.watch` and a changed file to what `stack watch` does, and to what it sends.

import { mkdirSync, realpathSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { PathPatterns } from '../../src/cli/commands/stack/watch/path-patterns.ts'
import { readRules } from '../../src/cli/commands/stack/watch/read-rules.ts'
import { archiveOf, readBatch } from '../../src/cli/commands/stack/watch/sync-batch.ts'
import { SyncJournal } from '../../src/cli/commands/stack/watch/sync-journal.ts'
import { containerOwner } from '../../src/cli/commands/stack/watch/task-container.ts'
import { looksInto, reactionsTo } from '../../src/cli/commands/stack/watch/watch-rule.ts'
import { loadCompose } from '../../src/cli/compose/load.ts'
import { readTar } from '../../src/lib/encoding/read-tar.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const web = (rules: string, more = 'build: .'): string =>
  `services:\n  web:\n    ${more}\n    develop: {watch: [${rules}]}\n`

function project(t: Test, text: string, files: Parameters<Test['testdir']>[0] = {}) {
  const directory = realpathSync(t.testdir(files))
  const file = { name: 'c.yml', text, path: join(directory, 'c.yml') }
  const { model, warnings } = loadCompose([file], { directory, environment: {}, envFiles: [] })
  const warned: string[] = []
  const rules = readRules(model.services, { GIVEN: 'outside' }, (warning) => warned.push(warning))
  /** A name that ends with a slash is a folder. */
  const react = (...names: readonly string[]) =>
    reactionsTo(
      rules,
      names.map((name) => ({ path: join(directory, name).replace(/\/$/, ''), isFolder: name.endsWith('/') })),
    )
  const copies = (...names: readonly string[]) => react(...names).flatMap((one) => one.copies)
  const targets = (...names: readonly string[]) => copies(...names).map(({ target }) => target)
  return { directory, rules, warnings, warned, react, copies, targets }
}

t.test('patterns match as in .dockerignore', async (t) => {
  const cases: readonly (readonly [readonly string[], string, boolean])[] = [
    [['*.md'], 'a.md', true],
    [['*.md'], 'docs/a.md', false],
    [['**/*.md'], 'docs/.a.md', true],
    [['**.md'], 'docs/a.md', true],
    [['/node_modules/\r'], 'node_modules/a/b', true],
    [['./a/../b'], 'b', true],
    [['a?[0-9]'], 'ab1', true],
    [['A'], 'a', false],
    [['c++/(x){1,2}'], 'c++/(x){1,2}', true],
    [['*', '!src'], 'src/a', false],
    [['*', '!src', 'src/a'], 'src/a/b', true],
    [['', '!'], 'a', false],
  ]
  for (const [patterns, name, is] of cases)
    t.equal(new PathPatterns('/p', patterns).matches(`/p/${name}`), is, `${patterns.join(' ').trim()}: ${name}`)
  t.notOk(new PathPatterns('/p', ['**']).matches('/pp/a'))
})

t.test('a sync maps the path to the target, and leaves out what is ignored or temporary', async (t) => {
  const { targets } = project(t, web('{path: src, action: sync, target: /app, ignore: [tmp/, "*.log"]}'), {
    '.dockerignore': Buffer.from('# *.js\n# für alle\nsrc/secret\n**/*.key\n!src/public.key\n', 'latin1'),
  })
  t.same(targets('src/a.js', 'src/d/', 'src/d/b.log', 'src/public.key'), [
    '/app/a.js',
    '/app/d',
    '/app/d/b.log',
    '/app/public.key',
  ])
  t.same(targets('srcs/a', 'src/tmp/a', 'src/a.log', 'src/secret/a', 'src/d/a.key'), [])
  t.same(
    targets(...['.a.swp', 'a~', '4913', '.#a', '#a#', 'a___jb_tmp___', '.git/HEAD'].map((name) => `src/${name}`)),
    [],
  )
  t.same(targets('src/'), [], 'the target itself is never deleted')
})

t.test('the ignore file of the Dockerfile takes the place of .dockerignore', async (t) => {
  const text = web('{path: ., action: sync, target: /}', 'build: {dockerfile: Dev}')
  t.same(project(t, text, { '.dockerignore': 'a', 'Dev.dockerignore': 'b' }).targets('a', 'b'), ['/a'])
})

t.test('a single file takes the name of its target, unless that ends with a slash', async (t) => {
  const rules = ['/etc/b', 'etc/', '/'].map((target) => `{path: a, action: sync, target: ${target}}`)
  t.same(project(t, web(rules.join())).targets('a', 'ab'), ['/etc/b', '/etc/a', '/a'])
})

t.test('only folders that can hold a wanted file are watched', async (t) => {
  const text = web('{path: src, action: rebuild, ignore: [mod, "!mod/own/*.js"], include: [mod, "lib/*/*.go"]}')
  const { rules, directory } = project(t, text)
  const folders = ['.', 'other', 'src', 'src/docs', 'src/lib/a', 'src/lib/a/b', 'src/mod', 'src/mod/own', 'src/mod/big']
  t.same(
    folders.filter((name) => looksInto(rules[0]!, join(directory, name))),
    ['.', 'src', 'src/lib/a', 'src/mod', 'src/mod/own'],
  )
})

t.test('each action has its effect, and a rebuild includes a restart', async (t) => {
  const rules = [
    '{path: ., action: rebuild, include: "*.json"}',
    '{path: env, action: restart, target: /unused}',
    '{path: conf, action: sync+restart, target: /conf}',
    `{path: hup, action: sync+exec, target: /hup, exec: {command: "kill -s 'H P' 1", user: root, environment: [A=1, GIVEN, UNSET]}}`,
  ]
  const { react } = project(t, web(rules.join()))
  const effects = (...names: readonly string[]) =>
    react(...names).map(({ copies, deploy }) => [copies.length, deploy?.action])
  t.strictSame(effects('a.json'), [[0, 'rebuild']])
  t.strictSame(effects('a.txt'), [])
  t.strictSame(effects('env'), [[0, 'restart']])
  t.strictSame(effects('conf/a'), [[1, 'restart']])
  t.strictSame(effects('conf/a', 'a.json'), [[1, 'rebuild']])
  t.strictSame(effects('hup/a'), [[1, undefined]])
  t.strictSame(react('hup/a')[0]?.copies[0]?.rule.exec, {
    Cmd: ['kill', '-s', 'H P', '1'],
    User: 'root',
    Privileged: false,
    Env: ['A=1', 'GIVEN=outside'],
  })
})

t.test('a path leads from the file that has it, and through links', async (t) => {
  const { rules, directory } = project(t, 'include: [sub/more.yml]', {
    sub: { 'more.yml': web('{path: link, action: rebuild}'), real: {}, link: t.fixture('symlink', 'real') },
  })
  t.equal(rules[0]?.path, join(directory, 'sub/real'))
})

t.test('a path that the service has as a bind mount is not synced', async (t) => {
  const { rules, warned } = project(t, web('{path: src/a, action: sync, target: /a}', 'volumes: [./src:/app]'))
  t.same(rules, [])
  t.match(warned, [/is not watched, because web has it as a bind mount/])
})

t.test('a rule that cannot work is refused with its place', async (t) => {
  const refusals: readonly (readonly [string, RegExp])[] = [
    ['{path: a}', /services.web.develop.watch.0 action is required/],
    ['{path: a, action: synk}', /must be one of the following/],
    ['{path: a, action: sync, targt: /a}', /targt is not allowed/],
    ['{path: "", action: restart}', /needs a path/],
    ['{path: a, action: sync}', /sync needs a target/],
    ['{path: a, action: sync, target: "\\0"}', /zero byte/],
    ['{path: a, action: sync+exec, target: /a}', /needs exec.command/],
    ['{path: a, action: rebuild}', /web has no build/],
    ['{path: a, action: sync+restart, target: /a}', /sync\+restart needs a build/],
    [`{path: a, action: restart, ignore: ${'a'.repeat(LIMITS.watchPatternCharacters + 1)}}`, /patterns of ignore/],
    ['{path: a, action: restart},'.repeat(LIMITS.watchRules + 1), /more than \d+ rules/],
  ]
  for (const [rule, message] of refusals)
    t.throws(() => project(t, web(rule, 'image: a')), new RegExp(`c.yml:4:\\d+: .*${message.source}`))
})

t.test('a deployment ignores develop, whatever it has, and names the command', async (t) => {
  const file = { name: 'c.yml', text: web('{action: new}, 7', 'image: a') }
  const { warnings } = loadCompose([file], { directory: '/', environment: {}, envFiles: [] })
  t.match(warnings, [/ignoring services.web.develop: .*swarmctl stack watch/])
})

t.test('a new container gets what its image lacks, and all of initial_sync', async (t) => {
  const rules = '{path: a, action: sync, target: /a}, {path: i, action: sync, target: /i, initial_sync: true}'
  const { copies } = project(t, web(rules))
  const journal = new SyncJournal()
  const lacking = (image: string, version?: number) => journal.lacking(image, version).map(({ target }) => target)
  journal.sawImage('old')
  journal.record(copies('a/1', 'i/1'))
  const { version } = journal
  journal.rebuilds()
  journal.record(copies('a/2'))
  for (const image of ['old', 'new']) journal.sawImage(image)
  t.same(lacking('old'), ['/a/1', '/i/1', '/a/2'])
  t.same(lacking('new'), ['/i/1', '/a/2'], 'a change during the build may have missed it')
  t.same(lacking('old', version), ['/a/2'])
  t.same(lacking('old', journal.version), [])
})

t.test('a sync sends links as links, and reads nothing through them', async (t) => {
  const { copies, directory } = project(t, web('{path: src, action: sync, target: /app}'), {
    src: { a: 'text' },
    outside: { key: 'hush' },
  })
  symlinkSync('../outside', join(directory, 'src/was-folder'))
  symlinkSync('../outside/key', join(directory, 'src/link'))
  const long = `ü ${'x'.repeat(200)}`
  mkdirSync(join(directory, 'src', long))
  const names = ['a', 'link', 'was-folder', 'was-folder/key', long, 'gone', 'gone/a', 'a/below']
  const batch = readBatch(copies(...names.map((name) => `src/${name}`)), (text) => t.fail(text))
  t.same(batch.deleted, ['/app/gone'])
  t.same(
    (await readTar(archiveOf(batch, { uid: 0, gid: 0 }))).map(({ name, isFile, data }) => [name, isFile, String(data)]),
    [
      ['app/a', true, 'text'],
      ['app/link', false, ''],
      ['app/was-folder', false, ''],
      [`app/${long}`, false, ''],
    ],
  )
  truncateSync(join(directory, 'src/a'), LIMITS.syncBytes + 1)
  t.throws(() => readBatch(copies('src/a'), () => {}), /one sync may have 256MiB/)
})

t.test('the owner of synced files is the user of the container', async (t) => {
  const files: Readonly<Record<string, string>> = {
    '/etc/passwd': 'root:x:0:0::/:\nnode:x:1000:1001::/:\n',
    '/etc/group': 'staff:x:50:\n',
  }
  const users = {
    '': [0, 0],
    node: [1000, 1001],
    1000: [1000, 1001],
    7: [7, 0],
    '7:8': [7, 8],
    'node:staff': [1000, 50],
  }
  for (const [user, [uid, gid]] of Object.entries(users))
    t.strictSame(await containerOwner(user, async (path) => files[path] ?? ''), { uid, gid }, `user ${user}`)
})

t.test('a watch that would be useless ends before it changes anything', async (t) => {
  const served = await ServedCluster.start(t)
  const file = join(served.folder, 'c.yml')
  const refusal = async (before: readonly string[], ...after: readonly string[]): Promise<string> => {
    const { exitCode, stderr } = await served.swarmctl([...before, 'stack', 'watch', '-c', file, ...after])
    t.equal(exitCode, 1)
    return stderr
  }
  writeFileSync(file, web('', 'image: a'))
  t.match(await refusal([], 'shop'), /nothing to watch/)
  writeFileSync(
    file,
    web('{path: c.yml, action: sync+exec, target: /a, exec: {command: a, privileged: true}}', 'image: a'),
  )
  t.match(await refusal([], '-c', '-', 'shop'), /cannot come from stdin/)
  t.match(await refusal([], 'shop', 'wep'), /no such service in the Compose file: wep/)
  t.match(await refusal([], '--no-up', 'shop'), /nothing found in stack: shop/)
  for (const role of ['operator', 'deployer'])
    await served.swarmctl(['user', 'create', '--role', role, '--stack', 'shop', role])
  t.match(await refusal(['--as', 'operator'], 'shop'), /needs the role deployer, and yours is operator/)
  t.match(await refusal(['--as', 'deployer'], 'blog'), /not one of your stacks/)
  t.match(await refusal(['--as', 'deployer'], 'shop'), /only admins may run the privileged command of web/)
  t.same(served.cluster.store.list('service'), [])
})
