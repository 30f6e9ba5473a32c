// `compose logs`, `ps` and a foreground `up` print the same under the real Docker Compose and on a cluster, where the tasks are on a worker.

import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { TwinProject } from './twin-project.ts'

const composeProgram = fromConda('docker-compose')
if (!composeProgram) {
  t.plan(0, 'there is no Docker Compose: run "scripts/deps.sh --tests"')
  process.exit(0)
}

const LONG = { timeout: 600_000 }
const BOX = 'pull_policy: never, init: true'
const ON_WORKER = 'deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.hostname==n2]}}'
const UNTIL = 'till() { for _ in $(seq 300); do eval "$1" && return; sleep .3; done; echo "never: $1"; }'

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ecomposereports'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
const root = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(root, { recursive: true })
})
const lab = await Lab.up({ name, dir, managers: 1, workers: 1 })
const [manager, worker] = [lab.host('n1'), lab.host('n2')]
const places = { laptop: manager, manager, composeProgram, root }
await swarmctl(`swarm init --advertise-addr ${manager.address} --task-history-limit 2`)
await swarmctl(`swarm join --token ${await swarmctl('swarm join-token -q worker')} ${manager.address}:2377`, worker)

async function swarmctl(line: string, host = manager): Promise<string> {
  const { code, stdout, stderr } = await host.swarmctl(line.split(' '))
  if (code !== 0) throw new Error(`swarmctl ${line}: exit code ${code}: ${stdout}${stderr}`)
  return stdout.trim()
}

/** Each side has a project name of its own, because `up` refuses to run beside Compose. */
function script(project: TwinProject, text: string) {
  return project.script(`COMPOSE="$COMPOSE -p ${project.name}-$(basename "$(dirname "$PWD")")"\n${UNTIL}\n${text}`)
}

t.test('a log lasts as long as the container would under Compose', LONG, async (t) => {
  const project = new TwinProject(places, 'logs')
  const program =
    'echo >>/data/starts; echo start $$(wc -l </data/starts); until rm /crash 2>/dev/null; do sleep .2; done; exit 1'
  project.write({
    'compose.yaml': `services:
  app: {image: busybox, ${BOX}, restart: always, environment: [SAYS], volumes: [data:/data], command: [sh, -c, '${program}'], ${ON_WORKER}}
volumes: {data: }`,
  })
  const lines = await script(
    project,
    `logs() { $COMPOSE logs --no-log-prefix "$@"; }
after() { till "logs | grep -q 'start $1'"; echo $(logs) / $(logs --tail 2); }
quiet() { $COMPOSE "$@" >/dev/null 2>&1; }
quiet up -d; after 1
export SAYS=new
quiet up -d; after 2
quiet exec -T app touch /crash; after 3
quiet restart; after 4
quiet stop; after 4
quiet start; after 5
quiet up -d --force-recreate; after 6
quiet down; quiet up -d; after 7
quiet down`,
  )
  t.equal(lines.compose[5], 'start 2 start 3 start 4 start 5 / start 4 start 5')
  t.strictSame(lines.swarmctl, lines.compose)
})

t.test('a foreground up keeps standard error apart, and logs does not', LONG, async (t) => {
  const project = new TwinProject(places, 'streams')
  project.write({
    'compose.yaml': `services:
  once: {image: busybox, ${BOX}, restart: "no", command: [sh, -c, 'echo said-out; sleep 1; echo said-err >&2'], ${ON_WORKER}}`,
  })
  const lines = await script(
    project,
    `for command in up logs; do $COMPOSE $command >out 2>err; grep -o 'once-1  | said-.*' out err; done; $COMPOSE down 2>/dev/null >&2`,
  )
  t.equal(lines.compose[1], 'err:once-1  | said-err')
  t.strictSame(lines.swarmctl, lines.compose)
})

t.test("ps shows the health of an image's own check", LONG, async (t) => {
  const image = `docker create --pull never --name base busybox
docker commit -c 'HEALTHCHECK --interval=1s --retries=2 CMD test -e /well' base checked:1`
  for (const host of [manager, worker]) await host.exec(['sh', '-ec', image], { env: host.clientEnv('engine') })
  const project = new TwinProject(places, 'health')
  project.write({ 'compose.yaml': `services: {app: {image: "checked:1", ${BOX}, command: sleep 9999, ${ON_WORKER}}}` })
  const lines = await script(
    project,
    `is() { till "$COMPOSE ps --format '{{.Health}}' | grep -qx $1"; $COMPOSE ps | grep -o '(.*)'; }
$COMPOSE up -d >/dev/null 2>&1 &
is unhealthy; $COMPOSE exec -T app touch /well; is healthy; wait; $COMPOSE down 2>/dev/null >&2`,
  )
  t.strictSame(lines, { compose: ['(unhealthy)', '(healthy)'], swarmctl: ['(unhealthy)', '(healthy)'] })
})
