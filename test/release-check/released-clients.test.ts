// The swarmctl of the last release runs every command of its own help against this build's swarmd, from `swarm init` to `swarm leave`.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { must, type RunResult, run } from '../../lab/run.ts'
import { QUICK } from '../e2e/support/rows-service.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 120_000
const STACK = `services:
  app:
    image: echo:1
    pull_policy: never
    environment: [EDITION]
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
    develop: {watch: [{path: src, action: sync, target: /src, initial_sync: true}]}`
const FILES = {
  'stack.yml': STACK,
  'traefik.yml': 'services: {a: {image: a, deploy: {labels: ["traefik.http.routers.a.rule=Host(`a.test`)"]}}}',
  'swarm.yml': 'format: 1\nconfigs: {imported: {Data: YQ==}}',
  'compose.yaml':
    'services: {app: {image: "echo:1", pull_policy: never, volumes: ["rows:/data"]}}\nvolumes: {rows: {}}',
  'src/synced': '',
  text: 'a passphrase',
  other: 'another passphrase',
}

/** A released swarmctl that remembers which of its commands have not run yet. */
class Client {
  readonly untried = new Set<string>()
  readonly folder: string
  readonly #commands = new Set<string>()
  readonly #program: readonly string[]
  readonly #test: Test
  readonly #manager: LabHost

  constructor(test: Test, programs: string, manager: LabHost) {
    this.#test = test
    this.#program = [process.execPath, '--', join(programs, 'swarmctl.mjs')]
    this.#manager = manager
    this.folder = join(manager.paths.dir, 'work')
    mkdirSync(join(this.folder, 'src'), { recursive: true })
    for (const [name, text] of Object.entries(FILES)) writeFileSync(join(this.folder, name), text)
  }

  async readHelp(...words: readonly string[]): Promise<void> {
    const help = words.length < 2 ? await must([...this.#program, ...words, '--help']) : ''
    const sections = help.match(/Commands:\n( .*\n)+/g) ?? []
    for (const [, name = ''] of sections.join('').matchAll(/^ {2}(\S+)/gm)) await this.readHelp(...words, name)
    if (sections.length === 0) for (const set of [this.#commands, this.untried]) set.add(words.join(' '))
  }

  /** Runs the line, and returns the standard output. */
  async runs(
    line: string,
    prints = /(?:)/,
    { host = this.#manager, input = '', code = 0, env = {} } = {},
  ): Promise<string> {
    const result = await this.#run(line, host, input, env)
    const output = result.stdout + result.stderr
    this.#test.ok(result.code === code && prints.test(output), line, { code: result.code, output })
    return result.stdout.trim()
  }

  /** Repeats a line that only reads, until it prints the text. */
  async awaits(line: string, prints: RegExp, host: LabHost = this.#manager): Promise<void> {
    const fact = async (): Promise<boolean> => {
      const { stdout, stderr } = await this.#run(line, host, '', {})
      if (prints.test(stdout)) return true
      throw new Error(stdout + stderr)
    }
    await waitFor(`${line} prints ${prints}`, fact, WAIT_MS)
    this.#test.pass(line)
  }

  /** Starts a command that runs until Ctrl-C, and ends it when it has printed the text. */
  async starts(line: string, prints: RegExp): Promise<void> {
    const [program = '', ...words] = [...this.#program, ...line.split(' ')]
    this.untried.delete(this.#commandOf(line) ?? '')
    const child = spawn(program, words, { cwd: this.folder, env: this.#environment(this.#manager) })
    const closed = once(child, 'close')
    this.#test.teardown(() => void child.kill())
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
    await waitFor(`${line} prints ${prints}`, async () => prints.test(output) || child.exitCode !== null, WAIT_MS)
    this.#test.match(output, prints, line)
    child.kill('SIGINT')
    await closed
  }

  #commandOf(line: string): string | undefined {
    return [...this.#commands].find((command) => `${line} `.startsWith(`${command} `))
  }

  #environment(host: LabHost): NodeJS.ProcessEnv {
    return { ...host.clientEnv('swarmd'), DOCKER_CONFIG: join(this.folder, 'docker') }
  }

  #run(line: string, host: LabHost, input: string, env: object): Promise<RunResult> {
    this.untried.delete(this.#commandOf(line) ?? '')
    return run([...this.#program, ...line.split(' ')], {
      cwd: this.folder,
      input,
      env: { ...this.#environment(host), ...env },
    })
  }
}

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2eclients'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, images: 'https' })
const [n1, n2] = lab.hosts as [LabHost, LabHost]

async function formCluster(client: Client): Promise<void> {
  await client.runs(`swarm init --advertise-addr ${n1.address}`, /Swarm initialized/)
  const token = await client.runs('swarm join-token -q worker', /^SWMTKN-/)
  await client.runs(`swarm join --token ${token} ${n1.address}:2377`, /as a worker/, { host: n2 })
  await client.runs(`swarm update --label-add io.swarmctl.http.image=${PROXY_IMAGE} --max-snapshots 2`)
  await client.awaits('node ls', /n2 +Ready/)
  await client.runs('node promote n2')
  await client.awaits('node ls', /n2 +Ready +Active +Reachable/)
  await client.runs('node demote n2')
  await client.awaits('info', /Is Manager: false/, n2)
  await client.runs('node update --label-add disk=fast n2')
  await client.runs('node inspect --pretty n2', /disk=fast/)
  await client.runs('version', /swarmd/)
  await client.runs('completion bash', /complete/)
  await client.runs('system dial-stdio', /200 OK/, { input: 'GET /_ping HTTP/1.1\r\nHost: a\r\n\r\n' })
  writeFileSync(join(client.folder, 'address'), `http://${n1.address}:8080/`)
  await client.runs('user create early --role viewer')
  await client.runs('notify create --type webhook early address')
}

async function useServices(client: Client): Promise<void> {
  for (const kind of ['config', 'secret']) {
    await client.runs(`${kind} create one text`)
    await client.runs(`${kind} inspect --pretty one`, /Name:\s+one/)
    await client.runs(`${kind} ls`, / one /)
    await client.runs(`${kind} rm one`)
  }
  await client.runs('network create -d overlay --attachable back')
  await client.runs('network ls', /back +overlay/)
  await client.runs('network inspect back', /"Driver": "overlay"/)
  const reach = '--network back -p 8080:8080 --label io.swarmctl.http=shop.test:8080'
  await client.runs(`service create --name web ${QUICK} --rollback-monitor 1ms ${reach} echo:1`, /converged/)
  await client.runs(
    `service create --name talks ${QUICK.replace(/ --update.*/, '')} --mode replicated-job echo:1 echo hello`,
  )
  await client.awaits('service logs talks', /hello/)
  await client.runs('logs talks', /hello/)
  await client.runs('service update --env-add A=1 web')
  await client.awaits('service inspect web', /"A=1".*"State": "completed"/s)
  await client.runs('service rollback web')
  await client.runs('service scale web=2', /converged/)
  await client.runs('service ls', /web +replicated +2\/2/)
  await client.runs('service ps web', /web\.2 .*Running/)
  await client.runs('service inspect --pretty web', /Replicas:\s+2/)
  await client.runs('service rebalance web')
  await client.runs('node rebalance')
  await client.runs('node ps n1 n2', /web\.1/)
  await client.runs('ps', /web\.2/)
  await client.runs('why web', /web/)
  await client.awaits('stats', /web/)
  await client.runs('network check back')
  await n1.docker(['run', '-d', '--name', 'plain', 'echo:1'])
  await client.runs('network connect back plain')
  await client.runs('network disconnect back plain')
  await n1.docker(['rm', '-f', 'plain'])
  await client.runs('network rotate-keys')
  await client.runs('image push echo:1', /n2/)
  await client.runs('job run talks', /hello/)
  await client.runs('job ls', /talks/)
  await client.runs('job history talks', /succeeded/)
  await client.runs('job logs talks', /hello/)
  await client.runs('service update -d --label-add io.swarmctl.schedule=@yearly talks')
  for (const verb of ['pause', 'resume', 'stop']) await client.runs(`job ${verb} talks`)
  await client.runs('service prune-logs talks')
}

async function useRoutes(client: Client): Promise<void> {
  await client.awaits('service ls', /swarmctl_proxy +global +2\/2/)
  await client.awaits('route ls', /shop\.test/)
  await client.runs('route inspect shop.test', /shop\.test/)
  await client.awaits('route ca', /BEGIN CERTIFICATE/)
  await client.runs('route renew shop.test')
  await client.runs('route logs shop.test')
  await client.runs('route import -c traefik.yml', /a\.test/)
}

async function useVolumes(client: Client): Promise<void> {
  await client.runs(`service create --name db ${QUICK} --mount src=rows,dst=/data echo:1`)
  await client.runs('exec db.1 touch /data/row')
  await client.awaits('volume ls', /\brows +n\d +in use/)
  const other = /\brows +n1/.test(await client.runs('volume ls')) ? 'n2' : 'n1'
  await client.runs(`volume copy rows ${other}`)
  await client.runs(`volume move rows ${other}`)
  await client.awaits('exec db.1 ls /data', /row/)
  await client.runs('volume inspect rows', new RegExp(other))
  await client.runs('volume backup -o rows.tar rows')
  await client.runs('service rm db')
  await client.awaits('volume ls', /\brows +n\d +unused/)
  await client.runs('volume restore -i rows.tar rows', /is restored/)
  await client.runs(`volume use ${/rows\.replaced-\S+/.exec(await client.runs('volume ls'))?.[0]}`)
  await client.runs('volume check')
  await client.runs('volume dismiss rows')
  await client.runs('volume rm rows')
  await client.runs('volume prune --force')
}

async function useStacks(client: Client): Promise<void> {
  const file = '-c stack.yml --resolve-image never shop'
  await client.runs('stack config -c stack.yml', /image: echo:1/)
  for (const EDITION of ['1', '2'])
    await client.runs(`stack deploy --detach=false ${file}`, /shop_app/, { env: { EDITION } })
  await client.runs(`stack plan ${file}`, /shop_app/, { env: { EDITION: '3' }, code: 2 })
  await client.runs('stack ls', /shop/)
  await client.runs('stack ps shop', /shop_app\.1/)
  await client.runs('stack services shop', /shop_app .*1\/1/)
  await client.runs('stack history shop', /live/)
  await client.runs('stack inspect shop', /shop_app/)
  await client.runs('stack diff shop', /shop_app/, { code: 2 })
  await client.runs('stack rollback shop')
  await client.runs('stack allow shop --port 9090')
  await client.runs('stack exceptions', /9090/)
  await client.runs('stack disallow shop --port 9090')
  await client.starts(`stack watch --no-up ${file}`, /\/src\/synced/)
  await client.runs('swarm backup --passphrase-file text -o swarm.age', /Backup written/)
  await client.runs('swarm backup inspect --passphrase-file text swarm.age', /Stacks: +shop/)
  await client.runs('stack rm --detach=false shop')
  await client.runs('stack restore --from swarm.age --passphrase-file text shop', /shop_app/)
  await client.runs('swarm import --yes --apply swarm.yml', /imported/)
}

async function useProjects(client: Client): Promise<void> {
  await client.runs('up -p site', /live/)
  await client.runs('run --entrypoint echo site_app hello', /hello/)
  await client.starts('port-forward site_app 0:8080', /127\.0\.0\.1/)
  await client.runs(`backup init ${client.folder}/repository --password-file text`, /Created/)
  await client.runs('backup run', /site_rows: snapshot/)
  await client.runs('backup ls', /site_rows/)
  await client.runs('backup restore site_rows', /is restored/)
  await client.runs('backup repair', /whole/)
  await client.runs('backup password --password-file text --new-password-file other')
  await client.runs('backup password --password-file other --new-password-file text')
  await client.runs('backup off')
  await client.runs(`backup recover ${client.folder}/repository --password-file text`, /swarm|cluster/, { code: 1 })
  await client.runs('down -p site')
  await client.runs('context use default')
}

async function useCompose(client: Client): Promise<void> {
  const options = { env: { COMPOSE_PROJECT_NAME: 'daily' } }
  await client.runs('compose config', /echo:1/, options)
  await client.runs('compose up -d', /live/, options)
  await client.runs('compose ps', /app/, options)
  await client.runs('compose exec -T app echo hello', /hello/, options)
  await client.runs('compose run -T --entrypoint echo app hello', /hello/, options)
  await client.runs('compose cp text app:/data/text', undefined, options)
  await client.runs('compose top', /PID/, options)
  for (const command of ['version', 'logs', 'pull', 'build', 'restart', 'stop', 'start', 'kill', 'rm -f', 'down'])
    await client.runs(`compose ${command}`, undefined, options)
}

async function administer(client: Client): Promise<void> {
  await client.runs('user create ci --role deployer --stack shop')
  await client.runs('user update --role viewer ci')
  await client.runs('user inspect ci', /viewer/)
  await client.runs('user ls', /ci +viewer/)
  await client.runs('user whoami', /admin/)
  await client.runs(`context export --address tcp://${n1.address}:2376 ci`)
  await client.runs('context import prod ci.dockercontext')
  await client.runs('context ls', /ci/)
  await client.runs('context revoke ci')
  await client.runs('user rm ci')
  await client.runs('notify create --type webhook ops address')
  await client.runs('notify test ops')
  await client.runs('notify mute --for 1h')
  await client.runs('notify unmute')
  await client.runs('notify ls', /ops +webhook/)
  await client.runs('notify rm ops')
  await client.runs('audit', /ops/)
  await client.awaits('status', /no problem/i)
  await client.runs('support-bundle -o bundle.tgz')
  await client.starts('ui --no-open', /^http:\/\/127/m)
  await client.runs('swarm ca --rotate --quiet', /BEGIN CERTIFICATE/)
  await client.runs('swarm snapshots', /INDEX/)
  await client.runs('swarm update --autolock=true', /SWMKEY/)
  const key = await client.runs('swarm unlock-key -q', /^SWMKEY/)
  await n1.restartSwarmd()
  await client.runs('swarm unlock', undefined, { input: `${key}\n` })
  await client.awaits('node ls', /n1 +Ready.*\n.*n2 +Ready/)
}

async function restoreAndLeave(client: Client, test: Test): Promise<void> {
  await client.runs('swarm backup --passphrase-file text -o swarm.age')
  await client.runs('swarm leave --force')
  await client.runs(`swarm init --from-backup swarm.age --passphrase-file text --advertise-addr ${n1.address}`)
  await client.awaits('node ls', /n2 +Ready/)
  await client.runs(`swarm rejoin ${n1.address}:2377`, /needs no rejoin/, { host: n2, code: 1 })
  for (const kind of ['user', 'notify'])
    test.match((await n1.swarmctl([kind, 'ls'])).stdout, /early/, `the backup has what ${kind} ls lists`)
  await client.runs('service rm web talks')
  await client.awaits('ps', /^(?!.*web\.)/s)
  await client.runs('network rm back')
  await client.runs('network prune --force')
  await client.runs('swarm leave --force', undefined, { host: n2 })
  await client.runs('node rm --force n2')
  await client.runs('swarm leave --force')
}

t.test('the swarmctl of the last release keeps working', { timeout: 1_200_000 }, async (t) => {
  const client = new Client(t, await releasedBuild(LAST_RELEASE), n1)
  await client.readHelp()
  t.ok(client.untried.size > 50, `its help lists ${client.untried.size} commands`)
  for (const part of [
    formCluster,
    useServices,
    useRoutes,
    useVolumes,
    useStacks,
    useProjects,
    useCompose,
    administer,
    restoreAndLeave,
  ])
    await part(client, t)
  // The commands of `cluster` need hosts with sshd and systemd, which this lab lacks.
  t.same(
    [...client.untried].filter((command) => !command.startsWith('cluster ')),
    [],
    'no other command is left out',
  )
})
