// Which login `--with-registry-auth` sends, for each form of Docker's configuration. `DOCKER=FILE` runs the same cases with a docker CLI
// (28.3 or later) in place of swarmctl, to show that the expectations are Docker's.

import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { run } from '../../lab/run.ts'
import { swarmctl } from './compose-run.ts'

interface Case {
  /** the text of config.json, or its value */
  readonly config?: string | object
  readonly variable?: string | object
  readonly environment?: Readonly<Record<string, string>>
  readonly image?: string
  /** programs in PATH, as shell commands */
  readonly programs?: Readonly<Record<string, string>>
  /** undefined: the command fails */
  readonly sent: object | undefined
  readonly stderr?: RegExp
}

const HOST = 'registry.test:5000'
const HUB = 'https://index.docker.io/v1/'
const base64 = (text: string): string => Buffer.from(text).toString('base64')
const entry = (password: string, server = HOST) => ({ auths: { [server]: { auth: base64(`ann:${password}`) } } })
const login = (password: string, serveraddress = HOST) => ({ username: 'ann', password, serveraddress })
const answers = (answer: object): string => `echo '${JSON.stringify(answer)}'`
const HELPER = { 'docker-credential-a': answers({ Username: 'ann', Secret: 'helped' }) }
const BROKEN_FILE = /^WARNING: Error parsing config file \(.*config\.json\): /
const BROKEN_VARIABLE = /^Failed to create credential store from DOCKER_AUTH_CONFIG: {2}/

const CASES: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(
    ['a', 'ab', 'abc', '???>>>~~~', 'with:colon', 'größe'].map((password) => [
      `the password ${password}`,
      { config: entry(password), sent: login(password) },
    ]),
  ),
  'no file': { sent: {} },
  'an empty file': { config: ' \n', sent: {} },
  'a file with null': { config: 'null', sent: {} },
  'a broken file': { config: '{"auths": {"x": {"password": secret', sent: {}, stderr: BROKEN_FILE },
  'a file with a list': { config: '[]', sent: {}, stderr: BROKEN_FILE },
  'text after the first value': { config: `${JSON.stringify(entry('a'))}\n}`, sent: login('a') },
  'fields that are null': { config: { auths: null, credHelpers: null, credsStore: null }, sent: {} },
  'an entry that is null': { config: { auths: { [HOST]: null } }, sent: { serveraddress: HOST } },
  'a field of the wrong type': { config: { credsStore: 7 }, sent: {}, stderr: BROKEN_FILE },
  'names in another case': { config: { Auths: { [HOST]: { AUTH: base64('ann:a') } } }, sent: login('a') },
  'another registry': { config: entry('a', 'registry.test'), sent: {} },
  'a registry as a URL': { config: entry('a', `https://${HOST}/v2/`), sent: login('a', `https://${HOST}/v2/`) },
  'a name before a URL': {
    config: { auths: { ...entry('url', `http://${HOST}`).auths, ...entry('name').auths } },
    sent: login('name'),
  },
  'Docker Hub': { config: entry('a', HUB), image: 'ann/shop', sent: login('a', HUB) },
  'Docker Hub, named in the image': { config: entry('a', HUB), image: 'index.docker.io/ann/x', sent: login('a', HUB) },
  'Docker Hub under another name': { config: entry('a', 'index.docker.io'), image: 'ann/shop', sent: {} },
  'a user and a password': { config: { auths: { [HOST]: { username: 'ann', password: 'a' } } }, sent: login('a') },
  'auth before user and password': {
    config: { auths: { [HOST]: { username: 'bob', password: 'b', auth: base64('ann:\0a\0') } } },
    sent: login('a'),
  },
  'an identity token': {
    config: { auths: { [HOST]: { auth: base64('ann:'), identitytoken: 'i' } } },
    sent: { username: 'ann', serveraddress: HOST, identitytoken: 'i' },
  },
  'a registry token': {
    config: { auths: { [HOST]: { registrytoken: 'r' } } },
    sent: { serveraddress: HOST, registrytoken: 'r' },
  },
  'an auth that is not base64': { config: { auths: { x: { auth: 'ann:a' } } }, sent: {}, stderr: /input byte 3\n/ },
  'an auth without a colon': {
    config: { auths: { x: { auth: base64('ann') } } },
    sent: {},
    stderr: /invalid auth conf/,
  },
  'an empty DOCKER_CONFIG': { config: entry('a'), environment: { DOCKER_CONFIG: '' }, sent: login('a') },

  'the variable before file and helper': {
    config: { ...entry('file'), credsStore: 'absent' },
    variable: entry('variable'),
    sent: login('variable'),
  },
  'a variable for another registry': { config: entry('a'), variable: entry('b', `https://${HOST}`), sent: login('a') },
  'a variable for Docker Hub': { variable: entry('a', HUB), image: 'shop', sent: login('a', HUB) },
  'a broken variable': { config: entry('a'), variable: '{', sent: login('a'), stderr: BROKEN_VARIABLE },
  'a variable with another field': { variable: { ...entry('a'), credsStore: 'a' }, sent: {}, stderr: /unknown field/ },
  'a variable without auth': { variable: { auths: { [HOST]: {} } }, sent: {}, stderr: /missing key `auth` for regi/ },
  'a variable with two values': {
    variable: `${JSON.stringify(entry('a'))} {}`,
    sent: {},
    stderr: /more than one JSON/,
  },

  'a store before the file': { config: { ...entry('a'), credsStore: 'a' }, programs: HELPER, sent: login('helped') },
  'a helper before the store': {
    config: { credsStore: 'absent', credHelpers: { [HOST]: 'a' } },
    programs: HELPER,
    sent: login('helped'),
  },
  'an empty helper turns the store off': {
    config: { ...entry('a'), credsStore: 'absent', credHelpers: { [HOST]: '' } },
    sent: login('a'),
  },
  'a helper gets the registry': {
    config: { credsStore: 'a' },
    programs: {
      'docker-credential-a': `read -r name; echo "{\\"username\\": \\"ann\\", \\"secret\\": \\"$1 $name\\"}"`,
    },
    sent: login(`get ${HOST}`),
  },
  'a helper with a token': {
    config: { credsStore: 'a' },
    programs: { 'docker-credential-a': answers({ Username: '<token>', Secret: 'i' }) },
    sent: { serveraddress: HOST, identitytoken: 'i' },
  },
  'a helper without a login': {
    config: { ...entry('a'), credsStore: 'a' },
    programs: { 'docker-credential-a': 'echo credentials not found in native keychain; exit 1' },
    sent: {},
  },
  'a helper that fails': {
    config: { credsStore: 'a' },
    programs: { 'docker-credential-a': 'echo why >&2; echo locked; exit 3' },
    sent: undefined,
    stderr: /^why\nerror getting credentials - err: exit status 3, out: `locked`\n$/,
  },
  'a helper that answers no JSON': {
    config: { credsStore: 'a' },
    programs: { 'docker-credential-a': 'echo hello' },
    sent: undefined,
    stderr: /^.+\n$/,
  },
  'a helper that is missing': {
    config: { credsStore: 'a' },
    sent: undefined,
    stderr: /err: exec: "docker-credential-a": executable file not found in \$PATH, out: ``\n$/,
  },
  ...(process.platform === 'linux' && {
    'the default store': {
      programs: { pass: '', 'docker-credential-pass': HELPER['docker-credential-a'] },
      sent: login('helped'),
    },
    'no default store beside entries': {
      config: entry('a'),
      programs: { 'docker-credential-secretservice': HELPER['docker-credential-a'] },
      sent: login('a'),
    },
  }),
}

const root = t.testdir()
const headers: string[] = []
const server = createServer((request, response) => {
  if (request.url?.endsWith('/services/create')) headers.push(String(request.headers['x-registry-auth']))
  if (request.url?.includes('/distribution/')) {
    response.writeHead(401, { 'Content-Type': 'application/json' }).end('{"message":"unauthorized: wrong password"}')
    return
  }
  response.writeHead(200, { 'Api-Version': '1.51' }).end('{"ID":"made"}')
})
await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
t.teardown(() => void server.close().closeAllConnections())
const DOCKER_HOST = `tcp://127.0.0.1:${(server.address() as { port: number }).port}`

async function create(HOME: string, one: Case): Promise<{ readonly exitCode: number; readonly stderr: string }> {
  const text = (value: string | object): string => (typeof value === 'string' ? value : JSON.stringify(value))
  mkdirSync(join(HOME, '.docker'), { recursive: true })
  if (one.config !== undefined) writeFileSync(join(HOME, '.docker/config.json'), text(one.config))
  for (const [name, script] of Object.entries(one.programs ?? {})) {
    writeFileSync(join(HOME, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  }
  const env = { HOME, PATH: HOME, DOCKER_HOST, DOCKER_AUTH_CONFIG: text(one.variable ?? ''), ...one.environment }
  const words = ['service', 'create', '-d', '--no-resolve-image', '--with-registry-auth', one.image ?? `${HOST}/shop:1`]
  if (!process.env.DOCKER) return swarmctl(words, env, '')
  const { code, stderr } = await run([process.env.DOCKER, ...words], { env })
  return { exitCode: code, stderr }
}

for (const [index, [name, one]] of Object.entries(CASES).entries()) {
  t.test(name, async (t) => {
    headers.length = 0
    const { exitCode, stderr } = await create(join(root, String(index)), one)
    t.equal(exitCode, one.sent ? 0 : 1)
    t.match(stderr, one.stderr ?? /^$/)
    t.notMatch(stderr, 'secret', 'no message shows a password')
    for (const header of headers) t.match(header, /^(?:[\w-]{4})*(?:[\w-]{2}==|[\w-]{3}=)?$/, 'base64url with padding')
    const sent = headers.map((header): unknown => JSON.parse(Buffer.from(header, 'base64url').toString()))
    t.strictSame(sent, one.sent ? [one.sent] : [])
  })
}

t.test("with a login, the registry's refusal follows Docker's warning", async (t) => {
  const env = { HOME: root, DOCKER_HOST, DOCKER_AUTH_CONFIG: JSON.stringify(entry('a')) }
  const stderrOf = async (...flags: string[]) =>
    (await swarmctl(['service', 'create', '-d', ...flags, `${HOST}/shop:1`], env)).stderr
  t.match(await stderrOf('--with-registry-auth'), /versions of the image\.\nCause: unauthorized: wrong password\n\n$/)
  t.match(await stderrOf(), /versions of the image\.\n\n$/)
})
