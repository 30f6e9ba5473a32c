// Command lines, from words to exit code: usage, suggestions, completion, addresses. A recorder stands in for the daemon.

import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { promisify } from 'node:util'
import t from 'tap'
import { resolveAddress } from '../../src/cli/docker/address.ts'
import { unreachableText } from '../../src/cli/docker/connection-error.ts'
import type { DockerConfig } from '../../src/cli/docker/docker-config.ts'
import { commandHelp } from '../../src/cli/help.ts'
import { type Environment, type Flag, Flags, listType, switchType, textType } from '../../src/cli/line/flags.ts'
import { FlagError, parse } from '../../src/cli/line/parse.ts'
import { PROGRAM } from '../../src/cli/line/program.ts'
import { groups, topCommands } from '../../src/cli/registry.ts'
import { run } from '../../src/cli/run.ts'
import { DockerRecorder } from '../e2e/support/docker-recorder.ts'

const MAIN = join(import.meta.dirname, '../../src/cli/main.js')
const folder = mkdtempSync(join(tmpdir(), 'cli-run-'))
const socket = join(folder, 'docker.sock')
/** Nothing listens on these sockets. */
const absent = (name: string) => `unix://${join(folder, name)}.sock`
const recorder = new DockerRecorder({ ID: 'web', Spec: { Name: 'web' } })
t.before(() => recorder.listen(socket))
t.teardown(async () => {
  await recorder.close()
  rmSync(folder, { recursive: true })
})

async function swarmctl(words: readonly string[], environment: Record<string, string> = {}) {
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()]
  stdin.end()
  const code = await run(
    words,
    { HOME: folder, DOCKER_HOST: `unix://${socket}`, ...environment },
    { stdin, stdout, stderr },
  )
  const text = (stream: PassThrough) => String(stream.read() ?? '')
  return { code, stdout: text(stdout), stderr: text(stderr) }
}

t.test('help is on stdout if the user wants it, and on stderr if a command is missing', async (t) => {
  const asked = await swarmctl(['--help'])
  t.match(asked.stdout, /Usage: {2}swarmctl \[OPTIONS\] COMMAND/)
  t.equal((await swarmctl(['help'])).stdout, asked.stdout)
  t.equal((await swarmctl([])).stderr, asked.stdout)
  t.match((await swarmctl(['service'])).stderr, /Run 'swarmctl service COMMAND --help'/)
  const page = (await swarmctl(['service', 'create', '--help'])).stdout
  t.match(
    page,
    /^Usage: {2}swarmctl service create \[OPTIONS\] IMAGE \[COMMAND\] \[ARG\.\.\.\]\n\nCreate a new service\n/,
  )
  t.equal((await swarmctl(['help', 'service', 'create'])).stdout, page)
  t.ok(page.split('\n').every((line) => line.length <= 80))
  t.match((await swarmctl(['node', 'list', '--help'])).stdout, /Aliases:\n {2}swarmctl node ls, swarmctl node list/)
  t.equal((await swarmctl(['swarm', 'update'])).stdout, (await swarmctl(['swarm', 'update', '--help'])).stdout)
})

t.test('every help page has an example and fits 80 columns', async (t) => {
  const all = [
    ...(await Promise.all(
      groups.map(async (group) => ({ path: [PROGRAM, group.name], commands: await group.load() })),
    )),
    { path: [PROGRAM], commands: await Promise.all(topCommands.map((entry) => entry.load())) },
  ]
  for (const { path, commands } of all) {
    for (const command of commands) {
      const page = commandHelp([...path, command.name].join(' '), command)
      t.match(page, /\n\nExamples:\n {2}/, command.name)
      // the usage line and the summary may be longer
      t.same(
        page
          .split('\n')
          .slice(3)
          .filter((line) => line.length > 80),
        [],
        command.name,
      )
    }
  }
})

t.test('a mistyped word gets a suggestion', async (t) => {
  const command = await swarmctl(['servcie', 'ls'])
  t.equal(command.code, 1)
  t.match(command.stderr, /unknown command: swarmctl servcie\n\nDid you mean this\?\n\tservice\n/)
  t.match((await swarmctl(['service', 'creat'])).stderr, /Did you mean this\?\n\tcreate\n/)
  const flag = await swarmctl(['service', 'create', '--replica', '3', 'x'])
  t.equal(flag.code, 125)
  t.match(flag.stderr, /^unknown flag: --replica\n\nDid you mean this\?\n\t--replicas\n/)
})

t.test('a command of the engine, or a command without its group, gets the right command line', async (t) => {
  const engine = await swarmctl(['pull', '-q', 'busybox'])
  t.equal(engine.code, 1)
  t.match(
    engine.stderr,
    /^swarmctl: unknown command: swarmctl pull\n\nThis is a command of the Docker Engine\. Run it through swarmd:\n\tdocker -H unix:\/\/\/run\/swarmd\/swarmd\.sock pull -q busybox\n/,
  )
  t.match((await swarmctl(['cp', 'a:/b', '.'])).stderr, /For containers on all nodes, use unix:\S+\/cluster\.sock\./)
  t.match((await swarmctl(['deploy'])).stderr, /Did you mean this\?\n\tstack deploy\n/)
  t.match((await swarmctl(['update', 'web'])).stderr, /Did you mean this\?\n\tnode update\n\tservice update\n/)
  t.match(await swarmctl(['swarm', 'restore']), { code: 1, stderr: /swarm init --from-backup.*backup recover/ })
  t.match(await swarmctl(['backup', 'create']), { code: 1, stderr: /backup init.*backup run/ })
})

t.test('the error for an unreachable daemon has its address and tells what to do', async (t) => {
  const { code, stderr } = await swarmctl(['--debug', '-l', 'error', '-H', absent('nobody'), 'node', 'ls'])
  t.equal(code, 1)
  t.match(stderr, /^Cannot connect to the daemon at unix:\S+\/nobody\.sock\. Is swarmd running\?\nStart swarmd/)
})

t.test('the engine of the machine is used only if the user selects it', async (t) => {
  const config: DockerConfig = { directory: folder }
  const host = (words: Record<string, string[]>, environment: Environment = {}) =>
    resolveAddress(new Flags(new Map(Object.entries(words))), environment, config).host
  t.equal(host({}), 'unix:///run/swarmd/swarmd.sock', 'even if swarmd does not run')
  const engine = 'unix:///var/run/docker.sock'
  t.equal(host({ host: [engine] }), engine)
  t.equal(host({}, { DOCKER_HOST: engine }), engine)
  t.equal(host({ host: ['tcp://127.0.0.1'], tls: ['true'] }), 'tcp://127.0.0.1:2376', 'the port of TLS')
})

t.test('if swarmd is not running, the error tells how to start it on this machine', async (t) => {
  const own = 'unix:///run/swarmd/swarmd.sock'
  const first = `Cannot connect to the daemon at ${own}. swarmd is not running on this machine.\n`
  const withUnit = unreachableText(own, { hasUnit: true, hasEngine: true })
  t.match(withUnit, first)
  t.match(
    withUnit,
    /During a boot.*`sudo systemctl start swarmd`[\s\S]*Nothing was sent to the Docker Engine of this machine/,
  )
  const without = unreachableText(own, { hasUnit: false, hasEngine: false })
  t.match(without, /Start it as root and leave it running: `sudo swarmd`\.$/)
  t.notMatch(without, /systemctl|Docker Engine/)
  t.match(
    unreachableText('unix:///var/run/docker.sock', { hasUnit: true, hasEngine: true }),
    /Is the Docker Engine running\?$/,
  )
})

t.test('a command that changes the Swarm of a Docker Engine prints one note before its first request', async (t) => {
  const socket = join(folder, 'engine.sock')
  let name = 'Docker/28.2.2 (linux)'
  const server = createServer((_request, response) => {
    response.setHeader('Server', name)
    response.setHeader('Api-Version', '1.51')
    response.end('[]')
  })
  await new Promise<void>((resolve) => server.listen(socket, resolve))
  t.teardown(() => server.close())
  const words = ['-H', `unix://${socket}`]
  const note = `Note: unix://${socket} is a Docker Engine. This command changes the engine's own Swarm, not the cluster of swarmd.\n`
  t.equal((await swarmctl([...words, 'service', 'rm', 'a', 'b'])).stderr, note)
  t.equal((await swarmctl([...words, 'service', 'rm', 'a'], { DOCKER_API_VERSION: '1.41' })).stderr, note)
  t.equal((await swarmctl([...words, 'service', 'ls'])).stderr, '', 'reading changes nothing')
  name = 'swarmd/1.0.0 (linux)'
  t.equal((await swarmctl([...words, 'service', 'rm', 'a'])).stderr, '')
})

t.test('the daemon comes from -H, then --context, DOCKER_HOST, DOCKER_CONTEXT, the current context', async (t) => {
  const name = 'other'
  const meta = join(folder, '.docker/contexts/meta', createHash('sha256').update(name).digest('hex'))
  mkdirSync(meta, { recursive: true })
  writeFileSync(
    join(meta, 'meta.json'),
    JSON.stringify({ Name: name, Endpoints: { docker: { Host: absent('from-context') } } }),
  )
  const host = async (words: readonly string[], environment: Record<string, string> = {}) =>
    /daemon at (\S+)\./.exec(
      (await swarmctl([...words, 'node', 'ls'], { DOCKER_HOST: '', ...environment })).stderr,
    )?.[1]
  t.equal(await host(['-H', absent('a')], { DOCKER_CONTEXT: name }), absent('a'))
  t.equal(await host(['--context', name], { DOCKER_HOST: absent('b') }), absent('from-context'))
  t.equal(await host([], { DOCKER_HOST: absent('b'), DOCKER_CONTEXT: name }), absent('b'))
  t.equal(await host([], { DOCKER_CONTEXT: name }), absent('from-context'))
  writeFileSync(join(folder, '.docker/config.json'), JSON.stringify({ currentContext: name }))
  t.equal(await host([]), absent('from-context'))
  rmSync(join(folder, '.docker/config.json'))
  t.match((await swarmctl(['--context', 'absent', 'node', 'ls'])).stderr, /context "absent": context not found/)
  t.match(
    (await swarmctl(['-H', absent('a'), '--context', name, 'node', 'ls'])).stderr,
    /either specify --host or --context, not both/,
  )
})

t.test('--from-snapshot needs --force-new-cluster', async (t) => {
  t.match(await swarmctl(['swarm', 'init', '--from-snapshot', '3']), {
    code: 1,
    stderr: '--from-snapshot requires --force-new-cluster\n',
  })
})

t.test('a flag that the daemon is too old for is refused', async (t) => {
  const refused = await swarmctl(['service', 'create', '-d', '--oom-score-adj', '5', 'x'], {
    DOCKER_API_VERSION: '1.41',
  })
  t.equal(refused.stderr, '"--oom-score-adj" requires API version 1.46, but the Docker daemon API version is 1.41\n')
  t.equal(refused.code, 1)
})

t.test('flags of future API versions are refused, and missing TLS files are reported before any request', async (t) => {
  for (const flag of ['--memory-swap=1g', '--memory-swappiness=5']) {
    const { stderr } = await swarmctl(['service', 'create', '-d', '--limit-memory', '1g', flag, 'x'])
    t.match(stderr, `"${flag.split('=')[0]}" requires API version 1.52, but the Docker daemon API version is 1.51`)
    const updated = await swarmctl(['service', 'update', '-d', flag, 'web'])
    t.match(updated.stderr, /requires API version 1\.52/)
  }
  t.same(recorder.takeChanges(), [])
  for (const flags of [
    ['--tlsverify'],
    ['--tls', '--tlscacert', '/absent/ca.pem'],
    ['--tls', '--tlscert', '/absent/cert.pem'],
    ['--tls', '--tlskey', '/absent/key.pem'],
  ]) {
    const { code, stderr } = await swarmctl([...flags, '-H', absent('a'), 'node', 'ls'])
    t.match({ code, stderr }, { code: 1, stderr: /^unable to resolve docker endpoint: .*\.pem/ }, flags.join(' '))
  }
})

t.test('completion offers commands, flags, values and names of objects', async (t) => {
  const offered = async (...words: string[]) =>
    (await swarmctl(['__complete', ...words])).stdout
      .split('\n')
      .filter(Boolean)
      .map((line) => line.split('\t')[0])
  t.same(await offered('se'), ['secret', 'service'])
  t.same(await offered('service', 'r'), ['rebalance', 'rm', 'rollback'])
  t.same(await offered('service', 'rm', ''), ['web'])
  t.same(await offered('service', 'rm', 'web', ''), [])
  t.same(await offered('service', 'scale', ''), ['web='])
  t.same(await offered('node', 'inspect', ''), ['node1', 'self'])
  t.same(await offered('service', 'create', '--restart-co'), ['--restart-condition'])
  t.same(await offered('service', 'create', '--restart-condition', 'o'), ['on-failure'])
  t.same(await offered('service', 'create', '--restart-condition=o'), ['--restart-condition=on-failure'])
  t.same(await offered('service', 'create', '--secret', 's'), ['s1', 's2'])
  t.same(await offered('-H', `unix://${socket}`, 'node', 'ins'), ['inspect'])
  t.same(await offered('swarm', 'join-token', ''), ['worker', 'manager'])
  t.same(await offered('completion', 'f'), ['fish'])
  t.same(await offered('--cont'), ['--context'])
  t.same(await offered('--context', 'ot'), ['other'])
  for (const shell of ['bash', 'zsh', 'fish'])
    t.match((await swarmctl(['completion', shell])).stdout, /swarmctl __complete/)
})

t.test('completion in bash replaces only the part after the last = or :', async (t) => {
  const script = (await swarmctl(['completion', 'bash'])).stdout
  /** Calls the function like readline, which replaces `word` by the result. */
  const completed = async (line: string, word: string) => {
    const shell = `swarmctl() { ${process.execPath} ${MAIN} "$@"; }
${script}
COMP_LINE=$1 COMP_POINT=\${#1}
_swarmctl swarmctl "$2" ''
printf '%s\\n' "\${COMPREPLY[@]}"`
    const argv = ['--norc', '-c', shell, 'bash', line, word]
    const { stdout } = await promisify(execFile)('bash', argv, {
      env: { PATH: process.env.PATH, HOME: folder, DOCKER_HOST: `unix://${socket}` },
    })
    return stdout.trim().split('\n')
  }
  const host = `-H unix://${socket}`
  t.same(await completed(`swarmctl ${host} service sc`, 'sc'), ['scale'])
  t.same(await completed(`swarmctl ${host} service rm `, ''), ['web'])
  t.same(await completed('swarmctl service create --restart-condition=on', 'on'), ['on-failure'])
  t.same(await completed('swarmctl service create --mode=', ''), [
    'replicated',
    'global',
    'replicated-job',
    'global-job',
  ])
})

const flags: readonly Flag[] = [
  { name: 'all', short: 'a', type: switchType, help: '' },
  { name: 'name', short: 'n', type: textType, help: '' },
  { name: 'env', short: 'e', type: listType, help: '' },
]
const parsed = (words: readonly string[], stopAtOperand = false) => {
  const line = parse(words, flags, {}, { stopAtOperand })
  return {
    ...Object.fromEntries(line.flags.names().map((name) => [name, line.flags.list(name)])),
    operands: line.operands,
  }
}

t.test('a command line is parsed like with pflag', async (t) => {
  t.same(parsed(['-an', 'x', 'y']), { all: ['true'], name: ['x'], operands: ['y'] })
  t.same(parsed(['-nx', '-e=1', '--env', '-2', '--env=']), { name: ['x'], env: ['1', '-2', ''], operands: [] })
  t.same(parsed(['a', '-a', '--', '-n', 'b']), { all: ['true'], operands: ['a', '-n', 'b'] })
  t.same(parsed(['--all=false', '-']), { all: ['false'], operands: ['-'] })
  t.same(parsed(['-a', 'image', '-e', 'x', '--'], true), { all: ['true'], operands: ['image', '-e', 'x', '--'] })
  t.throws(() => parsed(['-az']), new FlagError("unknown shorthand flag: 'z' in -z"))
  t.throws(() => parsed(['-an']), new FlagError("flag needs an argument: 'n' in -n"))
  t.throws(() => parsed(['--name']), new FlagError('flag needs an argument: --name'))
  t.throws(() => parsed(['--=x']), new FlagError('bad flag syntax: --=x'))
})

t.test('yargs does not change the values of flags', async (t) => {
  const values = ['"quoted"', "'x'", '--', '--all', '0x10', '1e3', 'true', 'a=b', 'two\nlines', ' ', '']
  t.same(parsed(values.flatMap((value) => ['-e', value])), { env: values, operands: [] })
  t.same(parsed(['--', ...values]), { operands: values })
})

t.test('the rules of yargs that pflag lacks do not apply', async (t) => {
  t.same(parsed(['--all', 'false', '-a', 'true', '007']), { all: ['true', 'true'], operands: ['false', 'true', '007'] })
  t.same(parsed(['-e', '-an', '-ae-n', '--name="x"']), {
    env: ['-an', '-n'],
    all: ['true'],
    name: ['"x"'],
    operands: [],
  })
  t.throws(() => parsed(['--no-all']), /unknown flag: --no-all/)
  t.throws(() => parsed(['--a']), /unknown flag: --a/)
  t.throws(() => parsed(['-5']), new FlagError("unknown shorthand flag: '5' in -5"))
  t.match(await swarmctl(['node', '--quiet=true', 'ls']), { code: 125, stderr: /^unknown flag: --quiet/ })
  t.match(await swarmctl(['node', 'help']), { code: 1, stderr: /unknown command: swarmctl node help/ })
})

t.test('a line ends at its first mistake, or at --help', async (t) => {
  t.throws(() => parsed(['--all=x', '--other']), /invalid argument "x" for "-a, --all" flag/)
  t.throws(() => parsed(['--other', '--all=x']), /unknown flag: --other/)
  t.throws(() => parsed(['--all=x', '--help']), /invalid argument "x"/)
  t.ok(parse(['-ah', '--all=x', '--other'], flags, {}).helpWanted)
})

/** Command lines and the last request of each. */
const REQUESTS: readonly (readonly [string, string, unknown?])[] = [
  ['network connect net1 web', 'POST /networks/net1/connect', { Container: 'web', EndpointConfig: {} }],
  [
    'network connect --alias a,b --ip 10.9.0.8 --ip6 2001:db8::33 --link-local-ip 169.254.3.4 --link db:d --driver-opt k=v --gw-priority -3 net1 web',
    'POST /networks/net1/connect',
    {
      Container: 'web',
      EndpointConfig: {
        IPAMConfig: { IPv4Address: '10.9.0.8', IPv6Address: '2001:db8::33', LinkLocalIPs: ['169.254.3.4'] },
        Links: ['db:d'],
        Aliases: ['a', 'b'],
        DriverOpts: { k: 'v' },
        GwPriority: -3,
      },
    },
  ],
  ['network disconnect --force net1 web', 'POST /networks/net1/disconnect', { Container: 'web', Force: true }],
  ['network prune --force --filter until=24h', 'POST /networks/prune?filters={"until":{"24h":true}}'],
  ['network create --config-only base', 'POST /networks/create', { Name: 'base', ConfigOnly: true }],
  ['network create --config-from base n', 'POST /networks/create', { Name: 'n', ConfigFrom: { Network: 'base' } }],
  ['network create --ingress -d overlay in', 'POST /networks/create', { Name: 'in', Ingress: true }],
  ['network create --ipv4=false --ipv6 n', 'POST /networks/create', { EnableIPv4: false, EnableIPv6: true }],
  ['service logs --details --raw web', 'GET /services/web/logs?details=1'],
  ['logs --details web', 'GET /services/web/logs?details=1'],
  [
    'service update -d --no-resolve-image --dns-option-add x --dns-option-rm x --dns-search-add y --dns-search-rm y --image busybox web',
    'POST /services/web/update',
    { TaskTemplate: { ContainerSpec: { Image: 'busybox' } } },
  ],
]

t.test('commands send the requests that their flags select', async (t) => {
  for (const [words, asked, body] of REQUESTS) {
    recorder.requests.splice(0)
    const { code, stderr } = await swarmctl(words.split(' '))
    t.same([code, stderr], [0, ''], words)
    const last = recorder.requests.filter(({ path }) => path !== '/_ping').at(-1)!
    const [line, query] = asked.split('?')
    t.equal(`${last.method} ${last.path}`, line, words)
    const given = new URLSearchParams(last.query)
    for (const [name, value] of new URLSearchParams(query)) t.equal(given.get(name), value, `${words}: ${name}`)
    if (body !== undefined) t.match(last.body, body, words)
  }
})

t.test('network prune removes nothing unless the user answers yes', async (t) => {
  recorder.requests.splice(0)
  const refused = await swarmctl(['network', 'prune'])
  t.match(refused, {
    code: 1,
    stdout: /not used by at least one container/,
    stderr: 'network prune has been cancelled\n',
  })
  t.same(recorder.takeChanges(), [])
})

t.test('network create refuses a gateway that lies in no subnet', async (t) => {
  const create = async (subnet: string, gateway: string) =>
    (await swarmctl(['network', 'create', '--subnet', subnet, '--gateway', gateway, 'name'])).stderr
  t.equal(await create('10.0.0.0/8', '10.1.2.3'), '')
  t.match(await create('10.0.0.0/8', '11.0.0.1'), 'no matching subnet for gateway 11.0.0.1')
  t.match(await create('10.0.0.0/8', '::1'), 'no matching subnet for gateway ::1')
  t.match(await create('10.0.0.0', '10.0.0.1'), 'invalid subnet: invalid CIDR address: 10.0.0.0')
})

t.test('--as sends nothing to a daemon that would ignore it', async (t) => {
  for (const environment of [{}, { DOCKER_API_VERSION: '1.41' }]) {
    for (const name of ['ci', '']) {
      recorder.requests.length = 0
      const { code, stderr } = await swarmctl(['--as', name, 'service', 'rm', 'web'], environment)
      t.equal(code, 1)
      t.match(stderr, /does not know --as, so nothing was sent/)
      t.same(
        recorder.requests.filter(({ path }) => path !== '/_ping'),
        [],
      )
    }
  }
  t.match(await swarmctl(['--as', 'ci', 'system', 'dial-stdio']), { code: 1, stderr: /^--as does not work with/ })
})
