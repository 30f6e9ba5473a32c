// `stack watch` with real tasks on two nodes: as an admin, over ssh, and as a deployer over TLS. It prints the time from a save to the
// report that all tasks have the file, for SAVES saves.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t, { type Test } from 'tap'
import { type LabHost, swarmctlProgram } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { startSshServer } from '../../e2e/support/ssh-server.ts'

const WAIT_MS = 120_000
const SAVES = Number(process.env.SAVES ?? 2)

t.setTimeout(1_800_000)
const swarmd = { args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'], env: { DOCKER_CERT_PATH: '/nonexistent' } }
const lab = await namedLab(t, 'e2ewatch', { managers: 1, workers: 1, swarmd, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const [manager, worker] = lab.hosts as [LabHost, LabHost]
const folder = mkdtempSync(join(projectRoot, '.build/watch-'))
t.teardown(() => rmSync(folder, { recursive: true }))

const at = (path: string): string => join(folder, path)
function save(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true })
  writeFileSync(at(`${path}~`), text)
  renameSync(at(`${path}~`), at(path))
}

const DOCKERFILE = 'FROM busybox\nCOPY src /app\nCOPY conf /conf\nUSER 1000:1001\n'
const SLEEPER = 'image: busybox, pull_policy: never, stop_signal: SIGKILL'
save('Dockerfile', DOCKERFILE)
save('Bare', 'FROM busybox\nRUN ["/bin/sh", "-c", "rm -f $(which tar) $(which sh) $(which rm)"]\n')
save('.dockerignore', 'src/*.key\nssh\nclient\n')
save('src/old', 'old')
save('conf/level', 'one')
save('pages/index', 'first')
save('trigger', '')
save(
  'c.yml',
  `services:
  web:
    build: .
    command: [sh, -c, 'echo started with $$(cat /conf/level); exec pause']
    stop_signal: SIGKILL
    deploy: {replicas: 2, update_config: {monitor: 1s}}
    develop:
      watch:
        - {path: src, action: sync, target: /app}
        - {path: conf, action: sync+restart, target: /conf}
        - {path: Dockerfile, action: rebuild}
  plain:
    image: busybox
    pull_policy: never
    stop_signal: SIGKILL
    tty: true
    command: [sh, -c, 'echo on a terminal; exec pause']
    deploy: {mode: global, update_config: {monitor: 1s}}
    develop:
      watch:
        - {path: pages, action: sync+exec, target: /pages, initial_sync: true, exec: {command: cat /pages/index}}
        - {path: trigger, action: restart}
  bare:
    build: {dockerfile: Bare}
    command: [busybox, sleep, 1d]
    stop_signal: SIGKILL
    develop: {watch: [{path: few, action: sync, target: /few}]}
  a: {${SLEEPER}}
  b: {${SLEEPER}}
`,
)

function watch(t: Test, argv: readonly string[], env: NodeJS.ProcessEnv) {
  const child = spawn(argv[0]!, argv.slice(1), { env, cwd: folder, detached: true })
  const closed = once(child, 'close')
  let output = ''
  const grown = new EventTarget()
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      output += chunk.toString()
      process.stderr.write(chunk)
      grown.dispatchEvent(new Event('grown'))
    })
  }
  t.teardown(() => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL')
  })
  return {
    output: (): string => output,
    /** Does `action`, and waits for output after it. */
    async after(action: () => unknown, ...patterns: readonly RegExp[]): Promise<void> {
      const from = output.length
      const signal = AbortSignal.timeout(WAIT_MS)
      await action()
      while (!patterns.every((pattern) => pattern.test(output.slice(from)))) await once(grown, 'grown', { signal })
      t.pass(patterns.join(' '))
    },
    /** @returns the exit code, unless the command runs through nsenter */
    interrupt: async (): Promise<unknown> => {
      t.notMatch(output, /Warning:|internal error/)
      process.kill(-child.pid!, 'SIGINT')
      return (await closed)[0]
    },
  }
}

const swarmctl = (...words: readonly string[]): readonly string[] => [process.execPath, swarmctlProgram, ...words]
const WATCH = ['stack', 'watch', '-c', at('c.yml')]

/** What the command prints in each container of the service, asked at the engines themselves. */
async function inTasks(service: string, ...command: readonly string[]): Promise<readonly string[]> {
  const found: string[] = []
  for (const host of lab.hosts) {
    const ids = (await host.docker(['ps', '-q', '--filter', `name=shop_${service}\\.`])).stdout.match(/\w+/g) ?? []
    for (const id of ids) found.push((await host.docker(['exec', id, ...command])).stdout.trim())
  }
  return found
}

async function eventually(
  t: Test,
  expected: readonly string[],
  service: string,
  ...command: readonly string[]
): Promise<void> {
  const fact = `${service}: ${command.join(' ')}: ${JSON.stringify(expected)}`
  await cluster.waitFor(fact, async () => isDeepStrictEqual(await inTasks(service, ...command), expected), WAIT_MS)
  t.pass(fact)
}

async function measure(t: Test, running: ReturnType<typeof watch>, who: string): Promise<void> {
  const took: number[] = []
  for (let round = 0; round < SAVES; round++) {
    const startMs = performance.now()
    await running.after(() => save('src/timed', `${who} ${round}`), /wrote \/app\/timed in \S+@(\S+), \S+@(?!\1 )/)
    took.push(Math.round(performance.now() - startMs))
  }
  took.sort((a, b) => a - b)
  t.comment(`${who}: from the save to both tasks: median ${took[SAVES >> 1]} ms, most ${took.at(-1)} ms`)
  t.same(await inTasks('web', 'cat', '/app/timed'), Array(2).fill(`${who} ${SAVES - 1}`))
}

t.test('as an admin', async (t) => {
  save('Dockerfile', 'NONSENSE\n')
  const running = watch(t, swarmctl(...WATCH, 'shop'), manager.clientEnv('swarmd'))
  await running.after(() => {}, /has failed. Still watching/)
  await running.after(
    () => save('Dockerfile', DOCKERFILE),
    /is live/,
    /shop_web\.1@\S+ +\| started with one/,
    /shop_web\.2@\S+ +\| started with one/,
    /shop_plain\S+ +\| on a terminal/,
  )
  await eventually(t, ['first', 'first'], 'plain', 'cat', '/pages/index')
  await measure(t, running, 'admin')

  save('src/a.key', 'hush')
  symlinkSync(at('.dockerignore'), at('src/link'))
  save('src/new/deep', 'deep')
  rmSync(at('src/old'))
  await eventually(t, Array(2).fill('link\nnew\ntimed'), 'web', 'ls', '/app')
  const owners = '1000:1001 directory\n1000:1001 regular file\n1000:1001 symbolic link'
  await eventually(t, [owners, owners], 'web', 'stat', '-c', '%u:%g %F', '/app/new', '/app/new/deep', '/app/link')
  await running.after(() => save('pages/index', 'second'), /(shop_plain@\S+: second.*){2}/s)

  await running.after(() => save('few/a', 'without tar'), /bare: wrote .*\/few\/a/)
  t.same(await inTasks('bare', 'cat', '/few/a'), ['without tar'])
  await running.after(() => rmSync(at('few/a')), /cannot delete \/few\/a in \S+: the image has no rm/)

  await running.after(
    () => cluster.swarmctl(manager, 'service', 'scale', '-d', 'shop_web=3'),
    /shop_web\.3\S+ +\| started/,
  )
  await eventually(t, Array(3).fill('link\nnew\ntimed'), 'web', 'ls', '/app')

  const before = running.output().length
  await running.after(() => save('conf/level', 'two'), /(started with two.*){2}/s, /web: its tasks are replaced/)
  t.notMatch(running.output().slice(before), /started with one/, 'no restarted program has seen the old file')
  await eventually(t, ['deep', 'deep'], 'web', 'cat', '/app/new/deep')
  await running.after(() => save('trigger', 'x'), /(on a terminal.*){2}/s)
  await eventually(t, ['second', 'second'], 'plain', 'cat', '/pages/index')

  await running.after(() => save('Dockerfile', `${DOCKERFILE}ENTRYPOINT ["false"]\n`), /Updating service shop_web/)
  await running.after(() => save('Dockerfile', `${DOCKERFILE}ENV BUILT=2\n`), /web: its tasks are replaced/)
  await eventually(t, ['2', '2'], 'web', 'sh', '-c', 'echo $BUILT')
  t.notMatch(running.output().slice(running.output().lastIndexOf('rebuild for')), /service shop_(?!web)/)

  await manager.restartSwarmd()
  save('src/timed', 'after a restart')
  await eventually(t, Array(2).fill('after a restart'), 'web', 'cat', '/app/timed')
  await running.after(
    () => cluster.swarmctl(manager, 'exec', 'shop_a', 'sh', '-c', 'echo again > /proc/1/fd/1'),
    /\| again/,
  )
  t.equal(running.output().match(/started with two/g)?.length, 4, 'the new connection repeats no line')
  t.equal(await running.interrupt(), 0)
})

const onWorker = (...words: readonly string[]): readonly string[] =>
  worker.execArgv(['env', `DOCKER_CONFIG=${at('client')}`, ...words])

t.test('over ssh, with more logs than the pool has connections', async (t) => {
  mkdirSync(at('ssh'))
  const environment = { DOCKER_HOST: `unix://${manager.paths.swarmdSocket}` }
  const ssh = await startSshServer({ server: manager, client: worker, folder: at('ssh'), environment })
  t.teardown(() => ssh.stop())
  const login = ['ssh', '-p', `${ssh.port}`, manager.address, 'true']
  await cluster.waitFor('sshd answers', async () => (await worker.exec(login)).code === 0, WAIT_MS)
  const url = `ssh://root@${manager.address}:${ssh.port}`
  const running = watch(t, onWorker(...swarmctl('-H', url, ...WATCH, '--no-up', 'shop')), worker.clientEnv('engine'))
  await running.after(() => {}, /(ran cat.*){2}/s)
  await measure(t, running, 'ssh')
  await running.after(running.interrupt, /Stopped/)
})

t.test('as a deployer over TLS', async (t) => {
  await cluster.swarmctl(manager, 'user', 'create', '--role', 'deployer', '--stack', 'shop', 'dev')
  await cluster.swarmctl(manager, 'context', 'export', 'dev', at('dev.dockercontext'))
  await must(onWorker('docker', 'context', 'import', 'dev', at('dev.dockercontext')))
  const running = watch(
    t,
    onWorker(...swarmctl('--context', 'dev', ...WATCH, '--no-up', 'shop')),
    worker.clientEnv('engine'),
  )
  await running.after(() => {}, /(ran cat.*){2}/s)
  await measure(t, running, 'deployer')
  rmSync(at('src/new'), { recursive: true })
  await eventually(t, Array(2).fill('link\ntimed'), 'web', 'ls', '/app')
  await running.after(() => save('few/b', ''), /cannot sync to \S+ will try again: the image has no tar/)
  await running.after(() => save('conf/level', 'three'), /(started with three.*){2}/s)
  await running.after(running.interrupt, /Stopped/)
})
