// A command that a message suggests acts on the cluster and the project of the command that has printed it.

import { execFileSync } from 'node:child_process'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { composeFlags } from '../../src/cli/commands/compose/flags.ts'
import { globalFlags } from '../../src/cli/line/flags.ts'
import { parse } from '../../src/cli/line/parse.ts'
import { ProgressDisplay } from '../../src/cli/output/progress-display.ts'
import { type Invocation, pasteable, pasteableStream } from '../../src/cli/pasteable.ts'
import { serveApi } from '../support/served-api.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { swarmctl } from './compose-run.ts'
import { project } from './up-project.ts'

/** The words that a shell passes to swarmctl for this line. */
function wordsOf(line: string): readonly string[] {
  const script = `swarmctl() { printf '%s\\0' "$@"; }; ${line}`
  return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1)
}

function invocation(line: string): Invocation {
  const { flags: globals, operands } = parse(wordsOf(`swarmctl ${line}`), globalFlags, {}, { stopAtOperand: true })
  const [name = '', ...rest] = operands
  return { globals, name, flags: parse(rest, composeFlags, {}, { stopAtOperand: true }).flags }
}

for (const [line, text, wanted = text] of [
  ['up', 'run `swarmctl up`, or "swarmctl status"'],
  ['-D --as ci status', 'swarmctl why web'],
  ['-H ssh://a status', '$ swarmctl why web', '$ swarmctl -H ssh://a why web'],
  ['-c prod --config /c why', '`swarmctl status`', '`swarmctl --config /c --context prod status`'],
  [
    '-H a:1 --tlsverify=false --tls --tlskey k why',
    'swarmctl status',
    'swarmctl -H a:1 --tls --tlsverify=false --tlskey k status',
  ],
  ['-H tcp://me:s3:c@ret@a:1 why', 'swarmctl status', 'swarmctl -H tcp://me@a:1 status'],
  ['-H me:secret@a why', 'swarmctl status', 'swarmctl -H me@a status'],
  ['-H ssh://me@a:22/run/s.sock why', 'swarmctl status', 'swarmctl -H ssh://me@a:22/run/s.sock status'],
  ['-H unix:///a:b@c why', 'swarmctl status', 'swarmctl -H unix:///a:b@c status'],
  ['-H a why', 'swarmctl why a && tar | swarmctl why b', 'swarmctl -H a why a && tar | swarmctl -H a why b'],
  ['-H a why', 'see `swarmctl\nvolume ls`', 'see `swarmctl -H a\nvolume ls`'],
  ['up -p s -f a -f b --profile x', 'swarmctl up --send d', 'swarmctl up -f a -f b -p s --profile x --send d'],
  ['export -p s', 'swarmctl up --dry-run', 'swarmctl up -p s --dry-run'],
  ['up -p s --profile x', 'swarmctl down', 'swarmctl down -p s'],
  ['up -f - --env-file e', 'swarmctl compose pull', 'swarmctl compose -f - --env-file e pull'],
  ['up -f "it\'s \\$&.yaml"', 'swarmctl up', "swarmctl up -f 'it'\\''s $&.yaml'"],
  ["compose --profile '*'", 'swarmctl compose start', "swarmctl compose --profile '*' start"],
  ['compose --project-directory d', 'swarmctl up --send x', 'swarmctl compose --project-directory d up -d --send x'],
  ['compose --project-directory d', 'swarmctl down', 'swarmctl compose --project-directory d down --remove-orphans'],
  ['up -p s -f a', 'swarmctl up -p s --node N', 'swarmctl up -f a -p s --node N'],
  ['up -p s -f a', 'swarmctl up -p other'],
  ['up -p s', 'swarmctl service logs s_web'],
  ['backup --env-file secrets', 'swarmctl up'],
  ['-H a why', 'use "swarmctl -H ssh://MANAGER status"'],
  ['-H a why', 'run "swarmctl status" on the others, or `swarmctl up` there'],
  ['-H a why', 'it can join after "swarmctl swarm leave": swarmctl swarm join --token T'],
  ['-H a why', 'swarmctl swarm join-token worker', 'swarmctl -H a swarm join-token worker'],
  ['-H a why', "See 'swarmctl service scale --help'.\n\nUsage:  swarmctl service scale"],
  ['-H a why', 'swarmctl now uses /bin/swarmctl status and my-swarmctl up'],
  ['-H a why', '  | swarmctl up\nswarmctl up\n  | swarmctl up', '  | swarmctl up\nswarmctl -H a up\n  | swarmctl up'],
] as const) {
  t.test(`after ${line}, ${JSON.stringify(text)} reads ${JSON.stringify(wanted)}`, async (t) => {
    const given = invocation(line)
    t.equal(pasteable(text, given), wanted)
    t.equal(pasteable(wanted, given), wanted, 'a second time')
  })
}

t.test('the output of other programs passes stderr unchanged', async (t) => {
  const stream = Object.assign(new PassThrough(), { isTTY: true })
  const view = pasteableStream(stream, invocation('-H a run'))
  view.write('swarmctl up\n')
  view.write(Buffer.from('swarmctl up\n'))
  t.equal(String(stream.read()), 'swarmctl -H a up\nswarmctl up\n')
  t.equal(view.isTTY, true)
})

t.test('a footer that the flags have lengthened is erased in full', async (t) => {
  const written: string[] = []
  const given = invocation('-H tcp://a-long-name up')
  const terminal = { write: (text: string) => written.push(text), isTTY: true, columns: 20 }
  const display = new ProgressDisplay(terminal, (text) => pasteable(text, given))
  display.footer(['swarmctl why web'])
  display.footer([])
  t.strictSame(written, ['swarmctl -H tcp://a-long-name why web\n', '\x1b[2A\r\x1b[J'])
})

const db = (volume: string): string =>
  `services: {db: {image: db, profiles: [data], deploy: {replicas: 0}, volumes: ['${volume}:/d']}}\nvolumes: {${volume}: {}}\n`

for (const words of [
  ['up', '-p', 'staging', '-f', 'my files/s.yaml', '--profile', 'data', '-d', '--resolve-image', 'never'],
  [
    'compose',
    '-p',
    'staging',
    '-f',
    'my files/s.yaml',
    '--project-directory',
    '.',
    '--profile',
    'data',
    'up',
    '-d',
    '--pull',
    'never',
  ],
]) {
  t.test(`the way past a refusal of ${words[0]} changes the same project in the same cluster`, async (t) => {
    const { write, socket, root, names, container } = await project(t, {
      'compose.yaml': db('live'),
      'my files/s.yaml': db('old'),
    })
    // Without DOCKER_HOST, only -H leads to the daemon.
    const run = (line: readonly string[]) => swarmctl(line, { HOME: root })
    const line = ['-H', `unix://${socket}`, ...words]
    t.match(await run(line), { exitCode: 0 })
    write({ 'my files/s.yaml': db('new') })
    const [hint = ''] = /swarmctl .*--leave-volume.*/.exec((await run(line)).stderr) ?? []
    const offline = words.slice(words.indexOf('-d'))
    t.match(await run([...wordsOf(hint), ...offline]), { exitCode: 0 })
    t.strictSame(names(), ['staging_db'])
    t.equal(container('staging_db').Mounts?.[0]?.Source, 'staging_new')
  })
}

t.test("a manager's text gets the flags, and data does not", async (t) => {
  const file = 'services: {db: {image: db, command: [swarmctl status], deploy: {replicas: 0}}}'
  const { run, up, socket } = await project(t, { 'compose.yaml': file })
  const there = async (...words: readonly string[]) => (await run('-H', `unix://${socket}`, ...words)).stdout
  await up('-p', 'staging')
  await run('compose', '-p', 'staging', 'stop')
  t.match(await there('why', 'staging_db'), `\`swarmctl -H unix://${socket} compose -p staging start\``)
  t.match(await there('why', '--format', 'json', 'staging_db'), '`swarmctl compose -p staging start`')
  t.match(await there('service', 'inspect', 'staging_db'), '"swarmctl status"')
  t.match(await there('compose', 'config'), 'swarmctl status')
})

t.test('a failed deployment and the status name commands for their cluster', async (t) => {
  const served = await ServedCluster.start(t)
  const host = ['-H', `unix://${served.socket}`]
  const create = ['service', 'create', '--no-resolve-image', '--restart-condition', 'none', '--name', 'web', 'crash']
  const failed = await served.swarmctl([...host, ...create], { isTTY: true })
  const status = await served.swarmctl([...host, 'status'])
  for (const text of [failed.stderr, status.stdout]) {
    t.match(text, `swarmctl ${host.join(' ')}`)
    t.notMatch(text, /swarmctl\s[a-z]/)
  }
})

t.test('a pasted command works behind an alias that has the same -H, and names it once', async (t) => {
  const host = ['-H', `unix://${(await serveApi(t)).socket}`]
  t.match(await swarmctl([...host, ...host, 'node', 'ls'], {}), { stderr: `"swarmctl ${host.join(' ')} swarm init"` })
})

t.test('a daemon that is in no swarm is the one to join or begin one', async (t) => {
  const { socket } = await serveApi(t)
  t.match(await swarmctl(['-H', `unix://${socket}`, 'node', 'ls'], {}), {
    stderr: `Use "swarmctl -H unix://${socket} swarm init" or "swarmctl -H unix://${socket} swarm join"`,
  })
})

t.test('the advice for a command that does not exist has the flags too', async (t) => {
  t.match(await swarmctl(['-c', 'prod', 'compose', '-p', 's', 'create'], {}), {
    stderr: 'swarmctl compose has no command create: use `swarmctl --context prod compose -p s up -d`',
  })
  t.match(await swarmctl(['-c', 'prod', 'rename', 'a b', 'c'], {}), {
    stderr: "\tdocker --context prod rename 'a b' c\n",
  })
})
