// A dozen common mistakes with default settings, each in a first `up` and in an update. The exit code, the last lines on a terminal and
// `status` must agree with what a client gets, and the advice must work. SCREENS=FOLDER keeps those lines, to show them to a reader.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { swarmctlLauncher } from '../../../lab/lab-host.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { productNode } from '../../../lab/product-node.ts'
import type { StatusJson } from '../../../src/api/observe/problems.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { onTerminal, type Watched } from '../../e2e/support/terminal.ts'

/** `waits`: the command goes on for minutes, so the user presses Ctrl-C. `warns`: it exits with 0. */
type Ending = 'fails' | 'waits' | 'warns'

interface Mistake {
  readonly change: object
  readonly cause: RegExp
  /** of the first deployment and of the update; by default both fail */
  readonly endings?: readonly [Ending, Ending]
  readonly keepsOldVersion?: true
}

const shell = (line: string): object => ({ command: ['sh', '-c', line] })
const server = (address: string): object =>
  shell(`trap exit TERM; echo ok >/tmp/index.html; httpd -f -h /tmp -p ${address} & wait`)
const check = (test: string): object => ({ healthcheck: { test } })

const MISTAKES: Readonly<Record<string, Mistake>> = {
  'a typo in the image': { change: { image: 'busybx' }, cause: /cannot start: .*busybx/, keepsOldVersion: true },
  'a typo in the command': { change: { command: ['htpd'] }, cause: /"htpd": executable file not found/ },
  'a missing variable': {
    change: shell('set -u; echo $$DATABASE_URL'),
    cause: /\| sh: DATABASE_URL: parameter not set/,
  },
  'a missing module': {
    change: {
      image: 'hello:1',
      ...shell('echo "require(\'express\')" >/app.cjs; exec node /app.cjs'),
      ...check('wget -qO- 127.0.0.1'),
    },
    cause: /\| Error: Cannot find module 'express'/,
  },
  'a low memory limit': {
    change: {
      ...shell('echo loading the catalog; exec dd if=/dev/zero of=/dev/null bs=200M count=1'),
      mem_limit: '24m',
    },
    cause: /ran out of memory \(limit 24MiB\)/,
  },
  'a program that goes to the background': {
    change: { command: ['httpd'] },
    cause: /exited with code 0, but should keep running/,
  },
  'a user without rights': { change: { ...shell('mkdir /uploads'), user: '1000' }, cause: /Permission denied/ },
  'a constraint that no node meets': {
    change: { deploy: { placement: { constraints: ['node.labels.disk==ssd'] } } },
    cause: /no suitable node.*?disk==ssd/,
    keepsOldVersion: true,
  },
  'a health check without its program': {
    change: check('curl -f http://127.0.0.1/ || exit 1'),
    cause: /curl: not found.* the image lacks/,
    endings: ['waits', 'waits'],
  },
  'a health check with a wrong path': {
    change: check('wget -qO- http://127.0.0.1/helth'),
    cause: /404 Not Found/,
    endings: ['waits', 'waits'],
  },
  'a wrong port': { change: server('3000'), cause: /only on port 3000/, endings: ['warns', 'waits'] },
  'a listener on loopback': {
    change: server('127.0.0.1:80'),
    cause: /only on its loopback address/,
    endings: ['warns', 'waits'],
  },
}
const EXIT_CODES = { fails: 1, waits: undefined, warns: 0 }
const SEEN_LINES = 15
const WAIT_MS = 300_000

const place = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }
t.setTimeout(12 * WAIT_MS)
t.teardown(() => Lab.down(place))
const cluster = await Cluster.form(await Lab.up({ ...place, managers: 1, workers: 0 }), 'swarmd')
const host = cluster.manager()

t.jobs = 6
for (const [at, [title, mistake]] of Object.entries(MISTAKES).entries())
  t.test(title, { timeout: 4 * WAIT_MS }, (t) =>
    makeTwice(t, mistake, `shop${String.fromCharCode(97 + at)}`, 9000 + at),
  )

async function makeTwice(t: Test, mistake: Mistake, stack: string, port: number): Promise<void> {
  const { change, cause, endings: [first, second] = ['fails', 'fails'], keepsOldVersion = false } = mistake
  const name = `${stack}_web`
  const user = new ComposeInstallation(t, stack, host, host)
  const type = (words: string, until?: RegExp): Promise<Watched> =>
    onTerminal(`'${productNode}' '${swarmctlLauncher}' ${words}`, {
      cwd: user.folder,
      env: host.clientEnv('swarmd'),
      timeoutMs: WAIT_MS,
      until,
    })
  const up = (keys: object, until?: RegExp): Promise<Watched> => {
    const web = {
      image: 'busybox',
      pull_policy: 'never',
      restart: 'always',
      ports: [`${port}:80`],
      ...server('80'),
      ...keys,
    }
    user.write({ 'compose.yaml': JSON.stringify({ services: { web } }) })
    return type('up --resolve-image never', until)
  }
  const answers = async (): Promise<boolean> =>
    (await cluster.lab.client(['curl', '-fs', '--max-time', '10', `http://${host.address}:${port}/`])).code === 0
  const make = async (round: number, ending: Ending, isUp: boolean): Promise<string> => {
    const { code, screen, atMs } = await up(
      change,
      ending === 'waits' ? new RegExp(`${cause.source}.* swarmctl .*${stack}`) : undefined,
    )
    const lines = screen.slice(-SEEN_LINES)
    if (process.env.SCREENS) writeFileSync(join(process.env.SCREENS, `${stack}-${round}.txt`), `${lines.join('\n')}\n`)
    const seen = lines.join(' ')
    if (ending === 'waits' && 'healthcheck' in change)
      t.comment(`shown ${atMs - (await firstCheckMs(name))} ms after the first failed check`)
    t.equal(code, EXIT_CODES[ending], `the command ${ending}`)
    t.match(seen, cause)
    t.equal(screen.join(' ').split(cause).length, 2, 'the cause is on the screen once')
    t.equal(await answers(), isUp, 'what a client gets')
    t.match(seen, ending === 'warns' ? `Clients do not reach ${name}` : `${name} is ${isUp ? 'up' : 'down'}`)
    if (ending !== 'warns')
      await cluster.waitFor(`status agrees about ${name}`, () => statusAgrees(name, isUp), WAIT_MS)
    return seen
  }

  t.notMatch(await make(1, first, false), 'rollback', 'there is nothing to return to')
  t.match(await up({}), { code: 0 }, 'the corrected file works')
  const [, advice = ''] = /To return to release \d+: +swarmctl (.*)$/.exec(await make(2, second, keepsOldVersion)) ?? []
  t.match(await type(advice), { code: 0 })
  t.ok(advice && (await answers()), 'the advice brings the service back')
  t.ok(await statusAgrees(name, true))
}

async function firstCheckMs(name: string): Promise<number> {
  const id = (await cluster.docker(host, 'ps', '-q', `--filter=name=${name}`)).trim()
  return Date.parse(
    JSON.parse(await cluster.docker(host, 'inspect', '--format={{json (index .State.Health.Log 0).End}}', id)),
  )
}

/** A warning fits both: a new version may fail beside the old one, and a program that exits with 0 may be meant to. */
async function statusAgrees(name: string, isUp: boolean): Promise<boolean> {
  const { Down = [], Problems } = await cluster.api<StatusJson>(host, 'GET', '/swarmd/status')
  const problem = Problems.find(({ Key }) => Key === `service/${name}`)
  return isUp ? !Down.includes(name) && problem?.Severity !== 'critical' : Down.includes(name) || problem !== undefined
}
