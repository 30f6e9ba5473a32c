// `backup recover` with restic and a real S3 server. The voting app runs on n1 to n3. n4 rehearses beside them. Then all three are
// destroyed, and n4, which still has the rehearsal's volumes, and n5, which has never had an image or a volume, take their place.

import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, watch, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { loadImages } from '../../../lab/engine-api.ts'
import { buildImages, PROXY_IMAGE } from '../../../lab/images.ts'
import { type LabHost, swarmctlProgram } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { must, type RunResult } from '../../../lab/run.ts'
import { newAgeKey } from '../../../src/lib/crypto/age-file.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { Web } from '../../e2e/support/web.ts'
import { startS3Store, WITHOUT_S3 } from '../../support/backup-stores.ts'
import { startAcmeServer } from '../proxy/acme-server.ts'

const WAIT_MS = 600_000
const LONG = { timeout: 1_800_000 }
const CERTIFICATE_SECONDS = 90 * 86_400
const RECEIVER = `
  require('node:http').createServer((request, response) => {
    console.log(request.socket.remoteAddress)
    response.end()
  }).listen(9999, '0.0.0.0')
  process.stdin.on('end', process.exit).resume()`
/** Without a registry for these images, a task with the default pull policy finds nobody at this port, and runs what its node has. */
const LOADED = '127.0.0.1:1/loaded:1'
const OVERRIDE = `
x-never: &never { pull_policy: never }
services:
  redis: *never
  worker: *never
  db: *never
  vote:
    pull_policy: never
    deploy: { replicas: 1, update_config: { monitor: 1s }, labels: { io.swarmctl.http: "https://vote.test" } }
  result:
    pull_policy: never
    deploy: { update_config: { monitor: 1s }, labels: { io.swarmctl.http: "https://result.test" } }
`
const NOTES = `
services:
  migrate:
    image: busybox
    pull_policy: never
    command: [sh, -c, "echo migrated >> /data/log"]
    volumes: [data:/data]
    deploy: { mode: replicated-job }
  app:
    build: .
    volumes: [data:/data]
    depends_on: { migrate: { condition: service_completed_successfully } }
    deploy: { update_config: { monitor: 1s }, rollback_config: { monitor: 1s }, placement: { constraints: [node.labels.disk == ssd] } }
volumes:
  data:
`

if (WITHOUT_S3) {
  t.plan(0, WITHOUT_S3)
  process.exit()
}
const name = process.env.SWARMCTL_E2E_NAME ?? 'e2erecover'
t.setTimeout(3_600_000)
const lab = await namedLab(t, name, { managers: 1, workers: 4, images: false })
const [n1, n2, n3, n4, n5] = lab.hosts as [LabHost, LabHost, LabHost, LabHost, LabHost]
const old = [n1, n2, n3]
const work = join(n1.paths.dir, 'work')
const storing = startS3Store(lab, join(work, 's3'))
for (const set of ['voting-app', 'https'] as const) {
  const archive = await buildImages(() => {}, set)
  await Promise.all(old.map((host) => loadImages(host.paths.engineSocket, archive)))
}
const store = await storing
t.teardown(() => store.kill())
const cluster = await Cluster.form(lab)
for (const host of [n4, n5]) {
  await cluster.swarmctl(host, 'swarm', 'leave')
  await cluster.swarmctl(n1, 'node', 'rm', '--force', host.name)
}
const web = new Web(cluster)
const acme = await startAcmeServer(lab, web, n1.address, CERTIFICATE_SECONDS)
t.teardown(() => acme.stop())
web.trust(acme.rootPem)

const senders: string[] = []
const [file = '', ...receiverArgs] = lab.clientArgv([process.execPath, '-e', RECEIVER])
const receiver = spawn(file, receiverArgs, { stdio: ['pipe', 'pipe', 'inherit'] })
t.teardown(() => receiver.stdin.end())
createInterface(receiver.stdout).on('line', (line) => senders.push(line))
const sentBy = (host: LabHost): number => senders.filter((address) => address === host.address).length

const recoverArgs = (host: LabHost): string[] => ['backup', 'recover', ...store.args, '--advertise-addr', host.address]
const recover = (host: LabHost, ...flags: readonly string[]): Promise<RunResult> =>
  host.swarmctl([...recoverArgs(host), ...flags], { timeoutMs: WAIT_MS })
const until = <T>(what: string, fact: () => Promise<T | undefined | false | ''>): Promise<T> =>
  waitFor(what, fact, WAIT_MS)
const untilLed = (host: LabHost): Promise<boolean> =>
  until('a leader', async () => (await host.swarmctl(['node', 'ls'])).code === 0)
const vote = (host: LabHost, choice: string): Promise<unknown> =>
  web.until(200, 'https://vote.test/', ['--location', '--data', `vote=${choice}`], host)

async function run(host: LabHost, words: string, input?: string): Promise<string> {
  const env = { DB_NODE: 'node.hostname == n2' }
  const { code, stdout, stderr } = await host.swarmctl(words.split(' '), {
    env,
    timeoutMs: WAIT_MS,
    ...(input && { input }),
  })
  if (code !== 0) throw new Error(`swarmctl ${words}: ${stderr}${stdout}`)
  return stdout
}

function counted(host: LabHost, a: number, b: number): Promise<boolean> {
  return until(`${host.name} shows ${a} and ${b} votes over HTTPS`, async () => {
    const { body } = await web.ask('https://result.test/counts', [], host)
    const counts = JSON.parse(body) as { readonly a: number; readonly b: number }
    if (counts.a !== a || counts.b !== b) throw new Error(body)
    return true
  })
}

function serialOn({ address }: LabHost): Promise<string> {
  const script = `openssl s_client -connect ${address}:443 -servername result.test </dev/null | openssl x509 -noout -serial`
  return must(lab.clientArgv(['sh', '-c', script]))
}

/** The output of a command in the service's running container on this host. */
function inTask(host: LabHost, service: string, ...argv: readonly string[]): Promise<string> {
  return until(`${service} runs on ${host.name}`, async () => {
    const { stdout } = await host.docker(['ps', '-q', '--filter', `label=com.docker.swarm.service.name=${service}`])
    return stdout !== '' && (await host.docker(['exec', stdout.trim(), ...argv])).stdout
  })
}

/** The names of all files in the repository. Each is the hash of its content. */
async function repositoryFiles(): Promise<readonly string[]> {
  const kinds = ['keys', 'locks', 'snapshots', 'index', 'packs']
  const lists = await Promise.all(kinds.map((kind) => store.restic('--no-lock', 'list', kind)))
  return lists.flatMap(({ stdout }) => stdout.split('\n')).sort()
}

/** Starts a recovery, and calls `interrupt` when it has printed a matching line. */
async function interrupted(at: RegExp, interrupt: (killClient: () => void) => unknown): Promise<void> {
  const env = n4.clientEnv('swarmd')
  const client = spawn(process.execPath, ['--', swarmctlProgram, ...recoverArgs(n4)], {
    env,
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const ended = new Promise((resolve) => client.once('close', resolve))
  let wasReached = false
  for await (const line of createInterface(client.stdout)) {
    if (wasReached || !at.test(line)) continue
    wasReached = true
    await interrupt(() => client.kill('SIGKILL'))
  }
  await ended
  if (!wasReached) throw new Error(`the recovery has ended before ${at}`)
}

/** Removes the images too, so that the next recovery loads them again. The volumes stay. */
async function endRehearsal(host: LabHost): Promise<void> {
  await run(host, 'swarm leave --force')
  await host.docker(['system', 'prune', '--all', '--force'])
}

function write(path: string, text: string): string {
  mkdirSync(join(work, path, '..'), { recursive: true })
  writeFileSync(join(work, path), text)
  return join(work, path)
}

async function deployNotes(version: number): Promise<void> {
  write('notes/Dockerfile', `FROM busybox\nENV VERSION=${version}\n`)
  await run(n1, `stack deploy --build --resolve-image never --detach=false -c ${write('notes/stack.yml', NOTES)} notes`)
}

let serial = ''
/** one line for each run of the migration */
let migrations = ''

t.test('the cluster is backed up with its images, each of them once', LONG, async (t) => {
  await run(n1, `config create acme ${acme.trustFile}`)
  await run(n1, 'node update --label-add disk=ssd n3')
  await web.set(`image=${PROXY_IMAGE}`, `acme=${acme.directory}`, 'acme.trust=acme')
  const stackFile = join(projectRoot, 'compose-examples/voting-app/docker-stack.yml')
  const create = 'service create --detach --no-resolve-image'
  const never = '--label io.swarmctl.pull-policy=never'
  write('files/one', 'data')
  for (const host of old) await host.docker(['tag', 'busybox', LOADED])
  await Promise.all([
    run(
      n1,
      `stack deploy --resolve-image never --detach=false -c ${stackFile} -c ${write('over.yml', OVERRIDE)} voting`,
    ),
    deployNotes(1).then(() => deployNotes(2)),
    run(n1, `${create} --name loaded --mode global ${LOADED}`),
    run(
      n1,
      `${create} --name cache ${never} --mount source=cache,target=/c,volume-label=io.swarmctl.backup=false busybox`,
    ),
    run(
      n1,
      `${create} --name files ${never} --label io.swarmctl.backup.binds=false --mount type=bind,source=${join(work, 'files')},target=/srv busybox`,
    ),
    run(
      n1,
      `${create} --name ticks ${never} --mode replicated-job --label io.swarmctl.schedule=@every\t10s busybox true`,
    ),
  ])
  for (const choice of ['a', 'a', 'b']) await vote(n1, choice)
  await counted(n1, 2, 1)
  serial = await serialOn(n1)
  migrations = await inTask(n3, 'notes_app', 'cat', '/data/log')
  const address = `http://${lab.clientAddress}:9999/\n`
  await run(n1, 'notify create --type heartbeat --period 10s alive', address)
  await run(n1, 'notify create --type webhook ops', address)
  const { recipient } = await newAgeKey()
  await run(n1, `swarm update --backup-every 1h --backup-to ${join(work, 'states')} --backup-recipient ${recipient}`)
  await run(n1, 'swarm update --label-add io.swarmctl.backups.schedule=never')
  await run(n1, `backup init ${store.args.join(' ')}`)
  const first = await run(n1, 'backup run')
  t.comment(first)
  t.match(first, /^images: \d+ images without a registry, [1-9]\d* of them new$/m)
  await vote(n1, 'b')
  await counted(n1, 2, 2)
  t.match(await run(n1, 'backup run'), /^images: \d+ images without a registry, 0 of them new$/m)
})

t.test('a wrong password, address or time changes nothing, and neither does a node of a cluster', LONG, async (t) => {
  const [address = '', ...flags] = store.args
  t.match(await recover(n4, '--password-file', write('wrong', 'wrong')), { code: 1, stderr: /password/ })
  t.match(await n4.swarmctl(['backup', 'recover', `${address}/other`, ...flags]), { code: 1, stderr: /no repository/ })
  t.match(await recover(n4, '--at', '2 days ago'), { code: 1, stderr: /no state of that time: the oldest is of/ })
  t.equal((await cluster.swarmState(n4)).LocalNodeState, 'inactive')
  t.equal((await n4.docker(['images', '-q'])).stdout, '')
  for (const host of [n1, n2]) t.match(await recover(host), { code: 1, stderr: 'is part of a cluster already' })
})

t.test('a rehearsal serves the data, and neither acts for the living cluster nor touches it', LONG, async (t) => {
  const addresses = old.map(({ address }) => address).join(', ')
  const rule = `ip daddr { ${addresses} } counter; tcp dport ${new URL(acme.directory).port} counter`
  await must(n4.execArgv(['nft', `table ip watch { chain out { type filter hook output priority 0; ${rule}; }; }`]))
  const files = await repositoryFiles()
  const states = readdirSync(join(work, 'states'))
  const rehearsal = await recover(n4, '--rehearsal')
  t.comment(rehearsal.stdout + rehearsal.stderr)
  t.match(rehearsal, { code: 0, stdout: 'This is a rehearsal' })
  const runs = await run(n4, 'service ps -q ticks')
  await run(n4, 'swarm update --label-add io.swarmctl.backups.schedule=@every\t1m')
  await cluster.swarmctl(n4, 'service', 'update', '--detach', '--constraint-rm', 'node.hostname == n2', 'voting_db')
  await counted(n4, 2, 2)
  // This vote stays in the volumes of n4, and the real recovery must not count it.
  await vote(n4, 'b')
  await run(n4, 'service update --detach --label-add io.swarmctl.http=https://new.test voting_vote')
  await counted(n4, 2, 3)
  await n4.restartSwarmd()
  await untilLed(n4)
  await counted(n4, 2, 3)
  const beats = sentBy(n1)
  await until('the living cluster has sent two more heartbeats', async () => sentBy(n1) >= beats + 2)
  t.match((await n4.swarmctl(['status'])).stdout, /rehearsal/)
  for (const words of ['backup run', 'backup off', 'notify test ops'])
    t.match(await n4.swarmctl(words.split(' ')), { code: 1, stderr: 'is a rehearsal' }, words)
  t.match(await recover(n4), { code: 1, stderr: 'cannot become the real cluster' })
  t.equal(sentBy(n4), 0, 'no notification and no heartbeat')
  t.equal(await run(n4, 'service ps -q ticks'), runs, 'no scheduled job')
  t.same(readdirSync(join(work, 'states')), states, 'no scheduled `swarm backup`')
  t.same(await repositoryFiles(), files)
  const counters = await must(n4.execArgv(['nft', 'list', 'table', 'ip', 'watch']))
  t.same(counters.match(/(?<=packets )\d+/g), ['0', '0'], 'no packet to a living node or the ACME server')
  await endRehearsal(n4)
})

t.test(
  'after the loss of all hosts, a recovery that is interrupted at each step brings the app back',
  LONG,
  async (t) => {
    await Promise.all(old.map((host) => host.powerOff()))
    // All hosts of the lab see this folder, and the same files would end the wait for it.
    write('files/one', 'other data')
    await interrupted(/^Read the state/, (killClient) => killClient())
    await interrupted(/^Loaded the image/, () => n4.killSwarmd())
    await n4.startSwarmd()
    // The new manager writes its identity first, and then the cluster's state.
    const folder = join(n4.paths.swarmdData, 'swarm')
    mkdirSync(folder, { recursive: true })
    let killed: Promise<void> | undefined
    const watcher = watch(folder, () => {
      if (existsSync(join(folder, 'identity.json'))) killed ??= n4.killSwarmd()
    })
    t.match(await recover(n4), { code: 1, stderr: 'repeat the command' })
    watcher.close()
    await killed
    await n4.startSwarmd()
    const { code, stdout, stderr } = await recover(n4)
    t.comment(stdout + stderr)
    t.equal(code, 0)
    await n4.killSwarmd()
    await n4.startSwarmd()
    await untilLed(n4)
    t.match(await recover(n4), { code: 0, stdout: 'was recovered already' })

    t.match(
      stdout,
      /notes_app needs a node with node.labels.disk == ssd: run `swarmctl node update --label-add disk=ssd NODE`/,
    )
    t.match(stdout, /Volume cache of n\d is not restored: it has opted out\. cache will wait for it/)
    t.match(stdout, /The folder \S+\/files of n\d is in no backup\. files will wait/)
    const printed = (command: RegExp): string => command.exec(stdout)?.[0] ?? `no ${command}`
    const obey = (host: LabHost, command: RegExp): Promise<string> =>
      must(['sh', '-c', `${process.execPath} -- ${swarmctlProgram} ${printed(command)}`], {
        env: host.clientEnv('swarmd'),
      })
    await obey(n5, /swarm join --token .*/)
    await obey(n4, /service update [^`]* voting_db/)
    await counted(n5, 2, 2)
    await until("the rehearsal's data is kept and named", async () =>
      (await n4.swarmctl(['status'])).stdout.includes('node n4 had data of voting_db-data from before the recovery'),
    )
    t.equal(await serialOn(n4), serial, 'the certificate is the same')
    await vote(n5, 'a')
    await counted(n4, 3, 2)
    t.equal(await inTask(n5, 'loaded', 'echo', 'runs'), 'runs\n', 'a node that joins gets a loaded image')

    await run(n4, 'node update --label-add disk=ssd n5')
    t.equal(await inTask(n5, 'notes_app', 'sh', '-c', 'echo $VERSION; cat /data/log'), `2\n${migrations}`)
    await run(n4, 'stack rollback --detach=false notes')
    t.equal(await inTask(n5, 'notes_app', 'sh', '-c', 'echo $VERSION; cat /data/log'), `1\n${migrations}`)

    t.match(await run(n4, 'service ps --no-trunc files'), /which has the directory \S+\/files/)
    t.match(await run(n4, 'service ps --no-trunc cache'), 'which has the volume cache')
    await obey(n4, /volume rm --force [^`]*cache/)
    await obey(n4, /volume rm --force [^`]*\/files/)
    web.manager = n4
    for (const service of ['cache', 'files']) await web.tasks(service, 1)
    await until('the recovered cluster sends heartbeats', async () => sentBy(n4) > 0)
  },
)

t.test('backups go on in the same histories, and old machines that return do no harm', LONG, async (t) => {
  const snapshotsOf = async (host: LabHost): Promise<readonly string[]> =>
    (await run(host, 'backup ls -q voting_db-data')).split('\n').filter(Boolean).sort()
  const shared = await snapshotsOf(n4)
  t.equal(shared.length, 2)
  await Promise.all(old.map((host) => host.boot()))
  await counted(n1, 2, 2)
  t.match(await n2.swarmctl(['swarm', 'rejoin', `${n4.address}:2377`]), { code: 1 })
  t.match(await run(n4, 'backup run'), /^images: \d+ images without a registry, 0 of them new$/m)
  await until('the old cluster has made a backup', async () => (await n1.swarmctl(['backup', 'run'])).code === 0)
  const [recovered, original] = [await snapshotsOf(n4), await snapshotsOf(n1)]
  t.equal(recovered.length, 3)
  t.same(
    recovered.filter((id) => original.includes(id)),
    shared,
    'neither cluster takes what the other has stored since',
  )
  t.equal(await run(n4, 'node ls --format {{.Hostname}}'), 'n4\nn5\n')
  await counted(n5, 3, 2)
  await run(n5, 'swarm leave --force')
  t.match(await recover(n5), {
    code: 1,
    stderr: /several clusters have written.*\n +--cluster \w+ .*\n +--cluster \w+/,
  })
})

t.test('an old worker that tries to rejoin is told that it was removed', LONG, async (t) => {
  await n1.powerOff()
  let refusal = ''
  await until('n2 has lost its old manager', async () => {
    refusal = (await n2.swarmctl(['swarm', 'rejoin', `${n4.address}:2377`])).stderr
    return !refusal.includes('needs no rejoin')
  })
  t.match(refusal, /has removed this node, so its tasks have stopped/)
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 0 })
})
