// Small projects give their programs the same files, variables and names under the real Docker Compose on one host and under `swarmctl up`
// on three hosts that cannot see the project. projects.md and pods.md in docs/reference list the differences that this file expects.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the projects' variables

import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { LIMITS } from '../../../src/api/limits.ts'
import { shell } from '../../e2e/support/volume-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownDisks } from '../support/own-disks.ts'
import { type Entry, type Lines, onBoth, type Side, TwinProject, UP } from './twin-project.ts'

const composeProgram = fromConda('docker-compose')
if (!composeProgram) {
  t.plan(0, 'there is no Docker Compose: run "scripts/deps.sh --tests"')
  process.exit(0)
}

const LONG = { timeout: 600_000 }
const WAIT_MS = 180_000
const FAST = 'pull_policy: never, deploy: {update_config: {monitor: 1s}}'
const BOX = `image: busybox, ${FAST}`

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ecomposetwin'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
const root = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(root, { recursive: true })
})
// A part of a volume needs Engine 26. So does `privileged` on a machine that lacks one of the capabilities.
const engines = { n3: 'trixie', n4: 'trixie' }
const lab = await Lab.up({ name, dir, managers: 1, workers: 3, images: 'compose', engines })
const [manager, laptop] = [lab.host('n1'), lab.host('n4')]
const nodes = lab.hosts.filter((host) => host !== laptop)
const places = { laptop, manager, composeProgram, root }
await laptop.stopSwarmd()
for (const node of nodes) await shell(node, `mount -t tmpfs hidden ${root}`)
await swarmctl(`swarm init --advertise-addr ${manager.address}`)
const token = await swarmctl('swarm join-token -q worker')
for (const node of nodes.slice(1)) await swarmctl(`swarm join --token ${token} ${manager.address}:2377`, node)

async function swarmctl(line: string, host = manager): Promise<string> {
  const { code, stdout, stderr } = await host.swarmctl(line.split(' '))
  if (code !== 0) throw new Error(`swarmctl ${line}: exit code ${code}: ${stdout}${stderr}`)
  return stdout.trim()
}

/** The variables of the container's first process. The host name is the container's id. */
const VARIABLES = String.raw`tr '\n\0' '~\n' < /proc/1/environ | grep -v ^HOSTNAME= | sort`
/** Type, owner, mode and content of everything at and below the paths. */
const tree = (paths: string): string =>
  `find ${paths} | sort | while read -r f; do echo $(stat -c '%N %u:%g %A' "$f"; [ ! -f "$f" ] || sha256sum < "$f"); done`
const canWrite = (paths: string): string =>
  `for f in ${paths}; do touch $f 2>/dev/null && echo $f writable || echo $f read-only; done`
const serves = (text: string): string =>
  `command: [sh, -c, "echo ${text} > /srv/index.html; httpd -h /srv; exec pause"]`
const answers = (hosts: string): string =>
  `for h in ${hosts}; do echo $h: $(wget -qO- http://$h/ 2>/dev/null || echo nobody); done`

/** Both sides print the same. Each of `facts` begins one of the lines, so that two equal failures do not pass. */
function alike(t: Test, what: string, seen: Lines, facts: readonly string[]): void {
  t.strictSame(seen.swarmctl, seen.compose, what)
  const missing = facts.filter((fact) => !seen.compose.some((line) => line.startsWith(fact)))
  t.strictSame(missing, [], `${what}: as the project says`)
}

function differs(t: Test, what: string, seen: Lines, expected: Lines): void {
  t.strictSame(seen, expected, `a known difference: ${what}`)
}

/** Waits on both sides, because neither client waits for a program without a health check. */
function until(project: TwinProject, service: string, condition: string): Promise<boolean> {
  const holds = async (): Promise<boolean> =>
    Object.values(await project.inside(service, `${condition} && echo yes`)).every((lines) => lines.at(-1) === 'yes')
  return waitFor(`${service}: ${condition}`, holds, WAIT_MS)
}

async function start(
  t: Test,
  project: TwinProject,
  entries: Readonly<Record<string, Entry>>,
  variables: readonly string[] = [],
): Promise<void> {
  project.write(entries)
  t.teardown(() => project.down())
  const listings = await Promise.all(nodes.map((node) => shell(node, `ls -A ${root}`)))
  t.strictSame(listings, ['', '', ''], 'no node sees the project')
  await project.up(variables)
}

/** The project's running containers, as the engines list them. */
async function containers({ name }: TwinProject): Promise<readonly string[]> {
  const lists = await Promise.all(nodes.map((node) => node.docker(['ps', '-q', `--filter=name=^${name}_`])))
  return lists.flatMap(({ stdout }) => stdout.split('\n').filter(Boolean))
}

async function restartsNothing(t: Test, project: TwinProject, variables: readonly string[] = []): Promise<void> {
  const tasks = async (): Promise<readonly string[]> =>
    (await swarmctl(`stack ps -q ${project.name}`)).split('\n').toSorted()
  const [tasksBefore, containersBefore] = [await tasks(), await containers(project)]
  const beganMs = performance.now()
  const output = await project.must('swarmctl', UP.swarmctl, variables)
  t.comment(`an unchanged up of ${project.name}: ${Math.round(performance.now() - beganMs)} ms`)
  t.match(output, 'is unchanged since release')
  t.strictSame(await tasks(), tasksBefore, 'an unchanged up replaces no task')
  // A one-shot service may have ended in between.
  const started = (await containers(project)).filter((id) => !containersBefore.includes(id))
  t.strictSame(started, [], 'and starts no container')
}

t.test('the override file, .env, name, env_file, restart and build mean the same', LONG, async (t) => {
  const project = new TwinProject(places, 'Some Folder', 'settings-test')
  const shellVariables = ['BOTH=shell', 'PASSED=from the shell']
  const counts = (then: string): string => `volumes: ["starts:/starts"], command: [sh, -c, "${then}"]`
  const files = {
    '.env': `STAGE=test\nBOTH=dotenv\nexport QUOTED="a # b" # comment\nDERIVED=\${STAGE}-x\nCOMPOSE_PROFILES=on\n`,
    'app.env': [
      '\uFEFF# comment',
      'PLAIN=two words  # comment',
      "SINGLE='$STAGE \\n'",
      'DOUBLE="$STAGE\\t\\"x\\""',
      'LINES="one\ntwo"',
      'WINDOWS=line\r',
      'SPACED = value',
      'HASH=a#b',
      'EMPTY=',
      'EARLIER=${PLAIN}!',
      'PASSED',
      'LOSES=env_file',
      'LATER=first',
    ].join('\n'),
    'later.env': 'LATER=second\n',
    'raw.env': 'RAW="$STAGE" # stays\n',
    'app/Dockerfile': 'FROM busybox\nARG STAGE\nENV BUILT=$STAGE LOSES=image\nCOPY . /app\nWORKDIR /app\n',
    'app/.dockerignore': 'ignored\n',
    'app/ignored': 'ignored',
    'app/tool': { content: 'tool', mode: 0o750 },
    'password.txt': { content: 'secret\n', mode: 0o640, owner: 70 },
    'compose.yaml': `name: settings-\${STAGE}
services:
  app:
    build: {context: app, args: [STAGE]}
    deploy: {update_config: {monitor: 1s}}
    env_file: [app.env, later.env, {path: absent.env, required: false}, {path: raw.env, format: raw}]
    environment:
      LOSES: environment
      OVERRIDDEN: base
      FILLED: \${BOTH} \${QUOTED} \${DERIVED} \${UNSET:-default} $$STAGE \${COMPOSE_PROJECT_NAME}
      TEMPLATE: "{{.Service.Name}} {{ user }}"
      NUMBER: 010
      UNSET:
    secrets: [password]
    volumes: ["starts:/starts"]
    depends_on: {setup: {condition: service_completed_successfully}}
  setup: {${BOX}, ${counts('echo >> /starts/setup')}}
  once: {${BOX}, ${counts('echo >> /starts/once')}}
  again: {${BOX}, restart: unless-stopped, ${counts('echo >> /starts/again; [ $$(wc -l < /starts/again) = 1 ] || exec pause')}}
  chosen: {${BOX}, profiles: ["on"], ${counts('echo >> /starts/chosen; exec pause')}}
  other: {${BOX}, profiles: ["off"], ${counts('echo >> /starts/other; exec pause')}}
volumes: {starts: }
secrets: {password: {file: password.txt}}
`,
    'compose.override.yaml': 'services: {app: {user: "70:70", environment: [OVERRIDDEN=override]}}\n',
  }
  await start(t, project, files, shellVariables)
  alike(t, 'variables', await project.inside('app', VARIABLES), [
    'BUILT=test',
    'FILLED=shell a # b test-x default $STAGE settings-test',
    'LATER=second',
    'LINES=one~two',
    'LOSES=environment',
    'OVERRIDDEN=override',
    'PASSED=from the shell',
    'RAW="$STAGE" # stays',
    'TEMPLATE={{.Service.Name}} {{ user }}',
  ])
  alike(t, 'the built image', await project.inside('app', `id -u; pwd; ${tree('/app')}`), [
    '70',
    '/app/tool 0:0 -rwxr-x---',
  ])
  differs(
    t,
    'the owner and mode of a secret',
    await project.inside('app', 'cd /run/secrets; cat password; stat -c "%u %a" password'),
    {
      compose: ['secret', '70 640'],
      swarmctl: ['secret', '0 444'],
    },
  )
  await until(project, 'app', '[ $(cat /starts/again /starts/once /starts/chosen | wc -l) -ge 4 ]')
  const starts = await project.inside('app', 'cd /starts; grep -c "" *')
  alike(t, 'starts', starts, ['again:2', 'chosen:1', 'once:1', 'setup:1'])
  await restartsNothing(t, project, shellVariables)
})

t.test('mounted files have the same contents and modes', LONG, async (t) => {
  const project = new TwinProject(places, 'files')
  const composeFile = (more = ''): string => `services:
  app: {${BOX}, volumes: [
    ./conf:/conf:ro, ./extra.conf:/conf/empty:ro, ./app.ini:/etc/app.ini, ./initdb:/docker-entrypoint-initdb.d,
    ./few:/root:ro, ../shared:/shared:ro, ./absent:/absent:ro, ./linked.ini:/linked.ini:ro, ${more}]}
`
  await start(t, project, {
    'compose.yaml': composeFile(),
    conf: { mode: 0o750, owner: 70 },
    'conf/run.sh': { content: '#!/bin/sh\necho runs\n', mode: 0o755 },
    'conf/key': { content: randomBytes(600_000), mode: 0o600, owner: 70 },
    'conf/empty': '',
    'conf/.hidden': 'hidden',
    [`conf/größe 1/${'long'.repeat(40)}`]: 'deep\r\n',
    'conf/spool': { mode: 0o1777 },
    'conf/link': { link: 'run.sh' },
    'extra.conf': { content: 'over another mount', mode: 0o440 },
    'app.ini': { content: 'level=1\n', mode: 0o664, owner: 1000 },
    'linked.ini': { link: 'app.ini' },
    'initdb/1.sql': 'select 1',
    few: {},
    '../shared/common': 'beside the project',
  })
  const look = `${tree('/conf /etc/app.ini /docker-entrypoint-initdb.d /root /shared /absent /linked.ini')}
    /conf/link; cat /etc/app.ini; ${canWrite('/conf/new /conf/empty /absent/new /etc/app.ini /docker-entrypoint-initdb.d')}`
  const facts = ['/conf/key 70:70 -rw-------', 'runs', '/conf/new read-only', '/etc/app.ini writable']
  alike(t, 'files', await project.inside('app', look), [...facts, 'level=1'])
  await restartsNothing(t, project)

  project.write({ 'app.ini': 'level=2\n', 'conf/.hidden': undefined, 'conf/spool': { mode: 0o700 }, 'few/new': 'new' })
  await project.up()
  const changed = await project.inside('app', look)
  alike(t, 'changed files', changed, [...facts, 'level=2', '/root/new'])

  const listings = ['service ls', 'secret ls -q', 'network ls -q', 'volume ls -q', 'stack ps -q files']
  const state = (): Promise<readonly string[]> => Promise.all(listings.map((line) => swarmctl(line)))
  const before = await state()
  const tooMany = Array.from({ length: LIMITS.projectMountFiles + 1 }, (_, at) => [`bad/${at}`, ''] as const)
  const refusals: readonly (readonly [Readonly<Record<string, Entry>>, RegExp])[] = [
    [{ bad: { link: '../shared' } }, /bad is a link that leaves the project/],
    [{ 'bad/inner': { link: '../../shared/common' } }, /bad\/inner .* outside the project/],
    [{ 'bad/large': { content: Buffer.alloc(LIMITS.projectMountBytes + 1) } }, /bad.* more than 16 ?MiB/],
    [Object.fromEntries(tooMany), /bad.* more than 10,?000/],
  ]
  // These valid changes must not arrive either.
  project.write({ 'compose.yaml': composeFile('./data:/data, ./bad:/bad:ro'), 'data/a': 'a', 'app.ini': 'level=3\n' })
  for (const [entries, message] of refusals) {
    project.write(entries)
    t.match(await project.attempt('swarmctl', UP.swarmctl), { code: 1, stderr: message })
    t.strictSame(await state(), before, 'the refusal has changed nothing')
    project.write({ bad: undefined })
  }
  t.strictSame((await project.inside('app', look)).swarmctl, changed.swarmctl)
})

t.test('data folders and anonymous volumes begin the same, and outlive an update', LONG, async (t) => {
  const project = new TwinProject(places, 'data')
  await start(t, project, {
    '.env': 'VERSION=1',
    'compose.yaml': `x-swarmctl: {mounts: {./site: data, ./code: files}}
services:
  app: {${BOX}, environment: [VERSION], volumes: [
    ./store:/store, ./absent:/absent, ./hides:/root, /cache, /etc, named:/named, ./site:/etc/nginx, ./code:/code,
    ./store/deep:/deep, ./app.db:/app.db]}
  reader: {${BOX}, volumes: [./store:/store:ro]}
volumes: {named: }
`,
    store: { mode: 0o770, owner: 70 },
    'store/rows': { content: 'seed\n', mode: 0o600, owner: 70 },
    'store/deep/blob': { content: randomBytes(100_000) },
    'store/link': { link: 'rows' },
    hides: { mode: 0o775, owner: 1000 },
    'site/rows': 'seed\n',
    'code/main': 'one\n',
    'app.db': { content: 'seed\n', mode: 0o660, owner: 70 },
  })
  const look = `echo version $VERSION; cat /code/main; ${tree('/store /absent /root /cache /etc/passwd /named /etc/nginx /deep /app.db')}`
  alike(t, 'new data', await project.inside('app', look), [
    '/store/rows 70:70 -rw-------',
    '/root 1000:1000',
    '/etc/passwd',
  ])
  await project.inside(
    'app',
    'for d in /store /absent /root /cache /named /etc/nginx /deep; do echo row >> $d/rows; done; echo row >> /app.db',
  )
  const read = await project.inside('reader', `cat /store/rows; ${canWrite('/store/rows')}`)
  alike(t, 'shared data', read, ['seed', 'row', '/store/rows read-only'])
  await restartsNothing(t, project)

  project.write({ '.env': 'VERSION=2', 'code/main': 'two\n' })
  await project.up()
  alike(t, 'updated', await project.inside('app', look), [
    'version 2',
    'two',
    '/absent/rows',
    '/cache/rows',
    '/store/deep/rows',
  ])

  await project.down()
  project.write({ 'store/late': 'late' })
  await project.must('compose', UP.compose)
  t.match(await project.attempt('swarmctl', UP.swarmctl), { code: 1, stderr: /lacks changes in .\/store: late/ })
  await project.must('swarmctl', [...UP.swarmctl, '--send', './store'])
  differs(
    t,
    'an anonymous volume after down',
    await project.inside('app', 'ls /store/late /cache/rows /named/rows 2>/dev/null'),
    {
      compose: ['/named/rows', '/store/late'],
      swarmctl: ['/cache/rows', '/named/rows', '/store/late'],
    },
  )
})

const HELPERS = String.raw`
  say() { out=$(shift; "$@"); code=$?; echo "$1: $(xargs -d '\n' <<<"$out") ($code)"; }
  running() { $COMPOSE ps --services | sort; }
  logged() { until $COMPOSE logs "$@" | grep -q ready; do sleep 1; done; $COMPOSE logs "$@" | grep ready; }
`
const DAILY = `${HELPERS}
  say services eval '$COMPOSE config --services | sort'
  say volumes $COMPOSE config --volumes
  $COMPOSE up -d --pull never web >&2; say 'with its dependency' running
  $COMPOSE up -d --pull never >&2; say all running
  say states $COMPOSE ps --format '{{.Service}} {{.State}}'
  say logs logged db
  say 'bare logs' logged --no-log-prefix --tail 1 web
  echo row | $COMPOSE exec -T db tee /rows/a >&2
  say exec $COMPOSE exec -T -u 70 -w /rows -e MORE=more db sh -c 'id -u; pwd; echo $MORE $STAGE; cat a'
  $COMPOSE exec -T db sh -c 'exit 3'; echo "exec ends with $?"
  say run $COMPOSE run --rm --pull never -e STAGE=once db sh -c 'echo $STAGE; cat /rows/a'
  say 'its own command' $COMPOSE run --rm --pull never tool
  say 'another entrypoint' $COMPOSE run --rm --pull never --no-deps --entrypoint 'echo x' web y
  $COMPOSE run --rm --pull never tool sh -c 'exit 4'; echo "run ends with $?"
  $COMPOSE restart db >&2; say 'starts after restart' $COMPOSE exec -T db sh -c 'until [ $(wc -l < /rows/starts) = 2 ]; do sleep 1; done; echo 2'
  $COMPOSE pull >&2; echo "pull ends with $?"
  STAGE=next $COMPOSE up -d --pull never db >&2; say changed $COMPOSE exec -T db sh -c 'echo $STAGE'
  $COMPOSE up -d --pull never --no-deps --scale web=2 web >&2; say scaled eval '$COMPOSE ps -q web | wc -l'
  $COMPOSE logs nothing; echo "an unknown service ends with $?"
  $COMPOSE down >&2; say 'after down' running
  $COMPOSE up -d --pull never db >&2; say 'kept rows' $COMPOSE exec -T db cat /rows/a
  $COMPOSE exec -T db touch /folder/written
  $COMPOSE down -v >&2; $COMPOSE up -d --pull never db >&2
  say 'after down -v' $COMPOSE exec -T db sh -c 'find /folder /rows/a -type f 2>/dev/null | sort'
  $COMPOSE down -v >&2`

t.test('one script of the daily commands prints the same', LONG, async (t) => {
  const project = new TwinProject(places, 'daily')
  const says = (text: string): string => `command: [sh, -c, "${text}; exec pause"]`
  project.write({
    '.env': 'STAGE=first\n',
    'folder/seed': 'seed\n',
    'compose.yaml': `services:
  db: {${BOX}, environment: [STAGE], volumes: [rows:/rows, ./folder:/folder], ${says('echo >> /rows/starts; echo db is ready')}}
  web: {${BOX}, depends_on: [db], ${says('echo web is ready')}}
  worker: {${BOX}}
  tool: {${BOX}, profiles: [tools], command: echo by default}
volumes: {rows: }
`,
  })
  alike(t, 'the script', await project.script(DAILY), [
    'with its dependency: db web ',
    'states: db running web running worker running',
    'logs: db-1  | db is ready',
    'exec: 70 /rows more first row',
    'exec ends with 3',
    'run: once row',
    'its own command: by default',
    'run ends with 4',
    'changed: next',
    'scaled: 2',
    'kept rows: row',
    'after down -v: /folder/seed /folder/written (',
  ])
})

const FLAGS = `${HELPERS}
  UP="$COMPOSE up --detach --pull never"
  id() { $COMPOSE ps --quiet --no-trunc "$@"; }
  replaces() { before=$(id app); $UP "$@" >&2; [ "$(id app)" = "$before" ] && echo no || echo yes; }
  $UP --no-build app >&2; echo "without an image: $?"
  $UP --wait --wait-timeout 300 --scale web=2 >&2
  echo second > text; say 'without --build' replaces app; say built $COMPOSE exec --no-tty app cat /text
  say 'with --build' replaces --build app; say built $COMPOSE exec --no-tty app cat /text
  say forced replaces --force-recreate app
  STAGE=next say 'left alone' replaces --no-recreate app
  echo third > text; say run $COMPOSE run --rm --build --no-tty --user 70 --workdir /etc --env A=b app sh -c 'cat /text; id -u; pwd; echo $A' | grep -o 'third.*'
  $COMPOSE exec --index 2 --privileged web sh -c 'echo second is ready > /proc/1/fd/1' >&2
  $COMPOSE exec --detach --user 70 --workdir /tmp --env A=b --index 1 web sh -c 'echo $A > mark' >&2
  say detached $COMPOSE exec -T web sh -c 'until [ -s /tmp/mark ]; do sleep 1; done; stat -c %u /tmp/mark; cat /tmp/mark'
  say 'one replica' logged --index 2 --since 1h web
  say 'with times' eval '$COMPOSE logs --timestamps --no-log-prefix web | grep -c "^20.*Z second is ready"'
  say 'long ago' $COMPOSE logs --until 2020-01-01 web
  say followed eval 'timeout 120 grep -m1 -o "second is ready" < <(timeout 20 $COMPOSE logs --follow web)'
  until [ -n "$(id --all --status exited once)" ]; do sleep 1; done
  say ended $COMPOSE ps --all --filter status=exited --format '{{.Service}} {{.ExitCode}}'
  sed -i /once/d compose.yaml; $UP --remove-orphans >&2; say 'without the orphan' eval '$COMPOSE ps --all --services | sort'
  $COMPOSE down --volumes >&2`

t.test('and so does one of their flags', LONG, async (t) => {
  const project = new TwinProject(places, 'flags')
  project.write({
    Dockerfile: 'FROM busybox\nCOPY text /text\n',
    text: 'first\n',
    'compose.yaml': `services:
  app: {build: ., environment: [STAGE], deploy: {update_config: {monitor: 1s}}}
  web: {image: busybox, pull_policy: never, deploy: {placement: {constraints: [node.hostname==n3]}}}
  once: {${BOX}, command: [sleep, "20"]}
`,
  })
  alike(t, 'the script', await project.script(FLAGS), [
    'without an image: 1',
    'without --build: no',
    'built: second',
    'forced: yes',
    'left alone: no',
    'third 70 /etc b',
    'detached: 70 b',
    'one replica: web-2  | second is ready',
    'with times: 1',
    'followed: second is ready',
    'ended: once 0',
    'without the orphan: app web (',
  ])
  // With the classic builder, Compose prints the steps anyway.
  const build = ['compose', 'up', '--detach', '--pull', 'never', '--build']
  t.match(await project.attempt('swarmctl', [...build, 'app']), { code: 0, stderr: 'Step ' })
  t.match(await project.attempt('swarmctl', [...build, '--quiet-build', 'app']), { code: 0, stderr: /^(?!.*Step )/s })
})

const DEPLOY_SCRIPT = `${HELPERS}
  UP="$COMPOSE up -d --pull never"; RUN="$COMPOSE run --rm --pull never"
  texts() { for s in app worker; do $COMPOSE exec -T $s cat /text; done; }
  $UP db >&2; say 'beside a build' running
  say 'after a slow migration' $RUN app cat /rows/migrated | grep -o 'done.*'
  $UP >&2; echo second > text; $RUN --build --no-deps app true >&2; $UP >&2; say 'the build of a run' texts
  echo edited > conf; $COMPOSE restart db >&2; say 'a restart' $COMPOSE exec -T db cat /conf
  for n in 1 2; do $COMPOSE up --pull never backup >&2; done; say backups $COMPOSE exec -T db grep -c . /rows/backups
  $COMPOSE down worker >&2; say 'one service less' running
  $COMPOSE --profile '*' down -v >&2; CODE=3 $RUN app echo ran >&2; echo "a failed migration: $?"
  $COMPOSE down -v >&2`

t.test('and one of a deployment with builds and one-shot services', LONG, async (t) => {
  const project = new TwinProject(places, 'deploy')
  const built = 'image: "localhost:1/app", deploy: {update_config: {monitor: 1s}}'
  const once = (script: string): string => `${BOX}, volumes: [rows:/rows], command: [sh, -c, "${script}"]`
  project.write({
    Dockerfile: 'FROM busybox\nCOPY text /text\n',
    text: 'first\n',
    conf: 'first\n',
    'compose.yaml': `services:
  db: {${BOX}, volumes: [rows:/rows, ./conf:/conf:ro]}
  migrate: {${once('sleep 8; echo done > /rows/migrated; exit ${CODE:-0}')}}
  backup: {${once('echo run >> /rows/backups')}, profiles: [job]}
  app: {${built}, build: ., volumes: [rows:/rows], depends_on: {migrate: {condition: service_completed_successfully}}}
  worker: {${built}, pull_policy: never}
volumes: {rows: }
`,
  })
  alike(t, 'the script', await project.script(DEPLOY_SCRIPT), [
    'beside a build: db (0)',
    'done (0)',
    'the build of a run: second second',
    'a restart: edited',
    'backups: 2',
    'one service less: app db (0)',
    'a failed migration: 1',
  ])
})

t.test('the same names lead to the same services', LONG, async (t) => {
  const project = new TwinProject(places, 'names')
  // Unknown names go to a machine of the lab, which refuses the query at once.
  const client = `${BOX}, dns: ${lab.clientAddress}`
  await start(t, project, {
    'compose.yaml': `services:
  web: {${BOX}, ${serves('web')}, container_name: front, networks: {site.net: {aliases: [www.example.test]}}}
  db: {${BOX}, ${serves('db')}, hostname: store, networks: [default]}
  api.v1: {${BOX}, ${serves('api')}, networks: [site.net]}
  both: {${client}, ${serves('both')}, links: ["db:database"], networks: [default, site.net], extra_hosts: ["local.test:127.0.0.1"]}
  inner: {${client}}
networks: {site.net: {driver: bridge}}
`,
  })
  const known = 'web front www.example.test web.names_site.net front.names_site.net api.v1 both local.test'
  const hosts = `${known} db database store names-db-1 db.names_default`
  await until(project, 'both', `! { ${answers('web db api.v1 both')}; } | grep nobody`)
  alike(t, 'on both networks', await project.inside('both', answers(hosts)), [
    'front: web',
    'web.names_site.net: web',
    'api.v1: api',
    'database: db',
    'names-db-1: db',
  ])
  await until(project, 'inner', `! { ${answers('db both')}; } | grep nobody`)
  alike(t, 'on one network', await project.inside('inner', answers('db both front')), ['db: db', 'front: nobody'])
  differs(t, 'the name of a link', await project.inside('inner', answers('database')), {
    compose: ['database: nobody'],
    swarmctl: ['database: db'],
  })
  differs(t, 'the container of a renamed service', await project.inside('both', answers('names-api.v1-1')), {
    compose: ['names-api.v1-1: api'],
    swarmctl: ['names-api.v1-1: nobody'],
  })
  alike(t, 'the host name', await project.inside('db', 'hostname'), ['store'])
  await restartsNothing(t, project)
})

t.test('network_mode and volumes_from share the same', LONG, async (t) => {
  const project = new TwinProject(places, 'pod')
  await start(t, project, {
    'compose.yaml': `services:
  owner: {${BOX}, hostname: gate, extra_hosts: ["local.test:127.0.0.1"], volumes: [/state, ./data:/data, ./conf:/conf:ro]}
  joiner: {${BOX}, ${serves('joiner')}, network_mode: "service:owner", volumes_from: [owner]}
  reader: {${BOX}, ${serves('reader')}, volumes_from: ["owner:ro"]}
`,
    'conf/a': { content: 'a', mode: 0o640 },
    'data/seed': 'seed',
  })
  await until(project, 'joiner', `! { ${answers('owner reader')}; } | grep nobody`)
  await project.inside('joiner', 'echo state > /state/a; echo data > /data/a')
  const look = `${tree('/state /data /conf')}; ${canWrite('/conf/a')}`
  const writes = canWrite('/state/a /data/a')
  const network = `hostname; ${answers('127.0.0.1 local.test owner reader')}`
  const shared = ['gate', '127.0.0.1: joiner', 'owner: joiner', 'reader: reader', '/state/a writable', '/conf/a 0:0']
  for (const service of ['owner', 'joiner'])
    alike(t, service, await project.inside(service, `${network}; ${look}; ${writes}`), shared)
  const outside = await project.inside('reader', `${answers('owner')}; ${look}`)
  alike(t, 'reader', outside, ['owner: joiner', '/state/a 0:0', '/data/a 0:0'])
  differs(t, 'Compose ignores the ro of volumes_from', await project.inside('reader', writes), {
    compose: ['/state/a writable', '/data/a writable'],
    swarmctl: ['/state/a read-only', '/data/a read-only'],
  })
  await restartsNothing(t, project)
})

t.test('absolute paths, devices and privileged give the same', LONG, async (t) => {
  // Each host has its own /run, so only one node has this path.
  for (const host of [laptop, lab.host('n3')])
    await shell(host, 'mkdir -m 750 /run/media; echo film > /run/media/film; chown -R 70:70 /run/media')
  await swarmctl('swarm update --label-add io.swarmctl.host-access=allow')
  const project = new TwinProject(places, 'host')
  await start(t, project, {
    'compose.yaml': `services:
  player: {${BOX}, volumes: [/run/media:/media], devices: ["/dev/zero:/dev/tuner"], cap_add: [NET_ADMIN], cap_drop: [MKNOD]}
  admin: {${BOX}, privileged: true, volumes: [/run/media:/media:ro]}
`,
  })
  const rights = 'grep -E "^(CapEff|Seccomp):" /proc/1/status; grep -o "^sysfs /sys sysfs r." /proc/mounts'
  const look = `${tree('/media')}; stat -c "%F %t:%T" /dev/tuner; head -c 2 /dev/tuner | od -An; echo seen > /media/log; ${rights}`
  const facts = ['/media/film 70:70', 'character special file 1:5', ' 000000', 'sysfs /sys sysfs ro']
  alike(t, 'a path and a device', await project.inside('player', look), facts)
  t.equal(await shell(lab.host('n3'), 'cat /run/media/log'), 'seen\n')
  alike(t, 'privileged', await project.inside('admin', rights), ['sysfs /sys sysfs rw'])
  await restartsNothing(t, project)
})

t.test('PostgreSQL behind nginx keeps its rows through an update, a drain, down and up', LONG, async (t) => {
  const project = new TwinProject(places, 'shop')
  const site = (version: number): string => `server {
  location = /version { return 200 ${version}; }
  location /sql { proxy_pass http://app/cgi-bin/sql; }
}\n`
  await start(t, project, {
    '.env': 'PASSWORD="it\'s secret"\nCONNECTIONS=20\n',
    'compose.yaml': `services:
  web: {image: "nginx:alpine", ${FAST}, restart: always, ports: ["8080:80"], depends_on: [app],
    volumes: [./site.conf:/etc/nginx/conf.d/default.conf:ro]}
  app: {image: "postgres:15-alpine", ${FAST}, restart: always, command: [sh, -c, "httpd -h /www; exec pause"], stop_signal: SIGTERM,
    environment: {PGPASSWORD: $PASSWORD}, volumes: [./www:/www:ro], depends_on: {db: {condition: service_healthy}}}
  db: {image: "postgres:15-alpine", ${FAST}, restart: always, command: "-c max_connections=$CONNECTIONS",
    environment: {POSTGRES_PASSWORD: $PASSWORD}, healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 3m},
    volumes: [./initdb:/docker-entrypoint-initdb.d, ./pgdata:/var/lib/postgresql/data]}
`,
    'site.conf': site(1),
    'www/cgi-bin/sql': { content: '#!/bin/sh\necho\nexec psql -h db -U postgres -qAt -c "$(cat)"\n', mode: 0o755 },
    'initdb/1.sql': "create table orders (id serial, item text); insert into orders (item) values ('seed');",
  })
  const ask = async (side: Side, path: string, body = ''): Promise<string> => {
    const url = `http://${(side === 'compose' ? laptop : manager).address}:8080/${path}`
    return (await must(lab.clientArgv(['curl', '-sf', '-m30', '-d', body, url]))).trim()
  }
  const query = (side: Side, sql: string): Promise<string> =>
    waitFor(`${side}: ${sql}`, () => ask(side, 'sql', sql), WAIT_MS)
  const ROWS = "select string_agg(item, ' ' order by id) from orders"
  const items = ['seed']
  const keptAndAdds = async (item: string): Promise<void> => {
    const rows = items.join(' ')
    t.strictSame(await onBoth((side) => query(side, ROWS)), { compose: rows, swarmctl: rows }, `the rows ${item}`)
    await onBoth((side) => ask(side, 'sql', `insert into orders (item) values ('${item}')`))
    items.push(item)
  }
  await keptAndAdds('at-first')
  await restartsNothing(t, project)

  project.write({ '.env': 'PASSWORD="it\'s secret"\nCONNECTIONS=30\n', 'site.conf': site(2) })
  await project.up()
  await project.must('compose', ['restart', 'web']) // Compose does not notice a changed file
  const settings = await onBoth(async (side) => [await query(side, 'show max_connections'), await ask(side, 'version')])
  alike(t, 'the update', settings, ['30', '2'])
  await keptAndAdds('after-update')

  const place = (): Promise<string> => swarmctl('service ps -f desired-state=running --format {{.Node}} shop_db')
  const [node, started] = [await place(), await query('swarmctl', 'select pg_postmaster_start_time()')]
  await swarmctl(`node update --availability drain ${node}`)
  const hasMoved = async (): Promise<boolean> =>
    (await lab.host(node).docker(['ps', '-q', '--filter=name=^shop_'])).stdout === '' &&
    (await query('swarmctl', 'select pg_postmaster_start_time()')) !== started
  await waitFor('the database has left its node', hasMoved, WAIT_MS)
  t.not(await place(), node)
  await keptAndAdds('after-drain')
  await swarmctl(`node update --availability active ${node}`)

  await project.down()
  await project.up()
  await keptAndAdds('after-down')

  // The way of the guide: the folder that Compose's database has written becomes a volume.
  await query('compose', "insert into orders (item) values ('only-in-compose') returning id")
  await project.down()
  const moved = new TwinProject(places, 'moved')
  await must(['cp', '-a', project.path('compose'), moved.path('swarmctl')])
  await moved.must('swarmctl', UP.swarmctl)
  t.equal(await query('swarmctl', ROWS), `${items.join(' ')} only-in-compose`)
})

t.test('PostgreSQL moves in, to a second server and back, and returns to Compose with every row', LONG, async (t) => {
  const { checkout } = await ownDisks(t, nodes)
  const server = checkout(t, 'books', {
    'compose.yaml': `services:
  db: {image: "postgres:15-alpine", ${FAST}, restart: always, environment: {POSTGRES_PASSWORD: secret},
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 3m}, volumes: [./pgdata:/var/lib/postgresql/data]}
`,
    'nightly.sh': 'tar --numeric-owner -cf ../nightly.tar pgdata\n',
  })
  t.teardown(() => server.attempt('swarmctl down; docker compose down'))
  const sql = (program: string, statement: string): Promise<string> =>
    server.type(`${program} -T db psql -h 127.0.0.1 -U postgres -qAt -c "${statement}" </dev/null | xargs`)
  const sell = (item: string): Promise<string> =>
    sql('swarmctl compose exec', `insert into orders values ('${item}'); table orders`)
  await server.type('docker compose up -d --wait')
  await sql('docker compose exec', "create table orders as select 'compose' as item")
  t.notMatch(await server.type('docker compose stop; swarmctl up --resolve-image never'), 'Filling')
  t.equal(await sell('cluster'), 'compose cluster')

  await sql('swarmctl compose exec', 'checkpoint')
  await server.type(
    'sh nightly.sh; mkdir ../drill; cp compose.yaml ../drill; tar --numeric-owner -xpf ../nightly.tar -C ../drill',
  )
  const drill = 'docker compose --project-directory ../drill'
  await server.type(`${drill} up -d --wait`)
  t.equal(await sql(`${drill} exec`, 'table orders'), 'compose cluster', "the host's backup has today's rows")
  await server.type(`${drill} down`)

  const moveTo = async (from: string, to: string): Promise<void> => {
    await server.type(`swarmctl volume move ${from}/${server.folder}/pgdata ${to}; swarmctl up --resolve-image never`)
    t.match(await swarmctl('service ps --filter desired-state=running --format {{.Node}} books_db'), to)
  }
  await moveTo('n1', 'n2')
  t.equal(await sell('away'), 'compose cluster away')
  await moveTo('n2', 'n1')
  t.equal(await sell('back'), 'compose cluster away back')
  await server.type('swarmctl down; docker compose up -d --wait')
  t.equal(await sql('docker compose exec', 'table orders'), 'compose cluster away back', 'Compose has every row')
})

t.test('scripts back up and restore PostgreSQL with stop and start', LONG, async (t) => {
  const project = new TwinProject(places, 'chores')
  await start(t, project, {
    pgdata: {},
    'compose.yaml': `services:
  app: {${BOX}, command: pause, depends_on: {db: {condition: service_healthy}}}
  db: {image: "postgres:15-alpine", ${FAST}, restart: always, environment: {POSTGRES_PASSWORD: secret},
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 3m}, volumes: [./pgdata:/var/lib/postgresql/data]}
`,
  })
  const psql = '$COMPOSE exec -T db psql -U postgres -qAt'
  const running = '$COMPOSE ps --services --status running | sort | xargs echo running:'
  await project.script(`${psql} -c "create table orders (item text); insert into orders values ('saved')"`)
  const backup = `set -e; $COMPOSE stop app; ${running}
    $COMPOSE exec -T db pg_dump -U postgres --clean > dump.sql; $COMPOSE start app; ${running}`
  alike(t, 'the backup', await project.script(backup), ['running: db', 'running: app db'])
  await project.script(`${psql} -c "update orders set item = 'spoiled'"`)
  const restore = `set -e; $COMPOSE stop; ${running}; $COMPOSE start --wait --wait-timeout 300 db
    ${psql} < dump.sql > /dev/null; $COMPOSE start; ${running}; ${psql} -c "select item from orders"`
  alike(t, 'the restore', await project.script(restore), ['running: app db', 'saved'])
  const archive = `set -e; $COMPOSE stop 2> log; tar cf data.tar ./pgdata; $COMPOSE start
    grep -cE '^./pgdata is outdated|volume (backup|restore) .* chores_dir-pgdata$' log || true`
  differs(t, 'a data folder is outdated', await project.script(archive), { compose: ['0'], swarmctl: ['3'] })
})

t.test('stop -t and kill cut the grace period short, and rm removes what is stopped', LONG, async (t) => {
  const project = new TwinProject(places, 'deaf')
  await start(t, project, {
    'compose.yaml': `services:
  app: {${BOX}, stop_grace_period: 1h, volumes: [/cache], command: [sh, -c, "trap 'echo got TERM' TERM; while :; do sleep 1; done"]}
`,
  })
  const state = "$COMPOSE ps -a --format '{{.State}} {{.ExitCode}}'"
  const script = `set -e; $COMPOSE stop --timeout 3; ${state}; $COMPOSE start
    $COMPOSE stop & until [ $($COMPOSE logs | grep -c 'got TERM') -ge 2 ]; do sleep 1; done
    $COMPOSE kill --signal SIGKILL; wait; ${state}
    $COMPOSE start
    $COMPOSE rm --force --volumes < /dev/null > /dev/null; $COMPOSE kill; $COMPOSE rm --stop --force --volumes > /dev/null; echo left: $($COMPOSE ps -aq)`
  alike(t, 'the ends', await project.script(script), ['exited 137', 'left:'])
  t.notMatch(await swarmctl('volume ls -q'), 'deaf_anon')
})
