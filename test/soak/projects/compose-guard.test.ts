// The guard against the real Docker Compose: where it holds, when `down` lifts it, and the ways back that `down` names.

import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { LAST_RELEASE, releasedPrograms } from '../../support/released-build.ts'

const WAIT_MS = 180_000
const options = () => ({ timeout: 600_000, skip: WITHOUT_COMPOSE })
const BOX = 'image: busybox, pull_policy: never, stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}'
const BLOCKED = { code: 1, stderr: /not found|configuration-only|non.running/ }
const LIFTED = /Docker Compose can start the project again on n2/
const RUNNING = 'docker compose ps -q | wc -l'

t.setTimeout(2_400_000)
const lab = await namedLab(t, LAB_NAME, { managers: 1, workers: 1 })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
await Cluster.form(lab, 'swarmd')

/** Compose runs the project on the worker. */
function installation(t: Test, project: string, file: string, host = n2): ComposeInstallation {
  const user = new ComposeInstallation(t, project, host, n1)
  user.write({ 'compose.yaml': file })
  t.teardown(() => user.attempt('set +e; swarmctl down --lift-guard; docker compose --profile "*" down -v'))
  return user
}

/** The indented commands in the advice of `down`. */
const stepsIn = (text: string): string => (text.match(/^ {2}swarmctl .*/gm) ?? []).join('\n').replace(/ -H \S+/g, '')
const untilNode = (user: ComposeInstallation, state: string): Promise<unknown> =>
  waitFor(`n2 to be ${state}`, () => user.type(`swarmctl node ls | grep 'n2 *${state}'`), WAIT_MS)

t.test('every kind of network is guarded through a reboot, and comes back as it was', options(), async (t) => {
  const user = installation(
    t,
    'nets',
    `services:
  db: {${BOX}, restart: always, volumes: [/anonymous], networks: {default: {aliases: [pg]}, back.end: {}}}
  side: {${BOX}, network_mode: "service:db"}
  host: {${BOX}, restart: always, network_mode: host, volumes: [./data:/data]}
  bridge: {${BOX}, network_mode: bridge}
  none: {${BOX}, network_mode: none}
  front: {${BOX}, networks: [shared, outer]}
  tool: {${BOX}, profiles: [tools], networks: {tools: {ipv4_address: 172.28.9.9}}}
networks:
  back.end: {internal: true}
  tools: {ipam: {config: [{subnet: 172.28.9.0/24}]}}
  shared: {name: shared}
  outer: {name: outer}`,
  )
  const networks = `docker network inspect -f '{{.Name}} {{.Driver}} {{.Internal}} {{.IPAM.Config}} {{.Labels}}' nets_default nets_back.end nets_tools`
  const containers = 'docker compose --profile tools ps -aq | sort'
  await user.type(`docker compose --profile tools up -d; docker compose exec -T db sh -c 'echo row >/anonymous/f'
    docker create --name neighbour --network shared busybox; docker network connect outer neighbour
    docker compose --profile tools stop`)
  const before = await user.type(`${networks}; ${containers}`)

  t.match(
    await user.type('swarmctl up --dry-run'),
    /cannot hold for nets_bridge, nets_front, nets_host, nets_none on n2/,
  )
  t.equal(await user.type(`${networks}; ${containers}`), before, 'a dry run changes nothing')
  await user.type('swarmctl up; swarmctl compose stop')
  await n2.powerOff()
  await n2.boot()
  await untilNode(user, 'Ready')
  await user.type('docker start neighbour; docker network prune -f')
  for (const service of ['db', 'side', 'host', 'bridge', 'none', 'front', 'tool'])
    t.match(await user.attempt(`docker restart nets-${service}-1`), BLOCKED, service)
  t.match(await user.attempt('docker compose run --rm db true'), BLOCKED)
  t.equal(await user.type(RUNNING), '0')

  t.match(await user.type('swarmctl down; docker rm -f neighbour'), LIFTED)
  await user.type('docker compose --profile tools start; docker compose --profile tools up -d')
  t.equal(await user.type(`${networks}; ${containers}`), before)
  t.equal(await user.type(`docker compose exec -T db sh -c 'ping -c1 pg >/dev/null; cat /anonymous/f'`), 'row')
  t.match(await user.type('docker compose exec -T tool ip address'), /172\.28\.9\.9/)
})

t.test("a new container on the host's network is a critical problem", options(), async (t) => {
  const user = installation(t, 'open', `services: {db: {${BOX}, network_mode: host, volumes: [./data:/data]}}`)
  await user.type('docker compose up -d; docker compose exec -T db touch /data/f; docker compose stop; swarmctl up')
  await user.type('docker compose up -d --force-recreate')
  const status = await waitFor('the problem', () => user.type("swarmctl status | grep -A2 'second time'"), WAIT_MS)
  t.match(status, /open-db-1 on node n2 and the service's task both write to \/.*\/open\/data/)
  await user.type('docker compose kill')
})

t.test("a deployer's down lifts the guard, and a deployer's up sets it again", options(), async (t) => {
  // Only an admin may set `pull_policy: never`, so the image names a registry that refuses at once.
  const user = installation(t, 'team', 'services: {db: {image: "127.0.0.1:1/box", stop_grace_period: 1s}}')
  const up = 'up -d --resolve-image never'
  await user.type(`docker tag busybox 127.0.0.1:1/box; docker compose up -d; docker compose stop; swarmctl ${up}`)
  await user.type('swarmctl user create ci --role deployer --stack team')
  t.match(await user.type('swarmctl --as ci down'), LIFTED)
  await user.type('docker compose up -d')
  t.match(await user.attempt(`swarmctl --as ci ${up}`), { code: 1, stderr: /on n2: Docker Compose still runs/ })
  await user.type(`docker compose stop; swarmctl --as ci ${up}`)
  t.match(await user.attempt('docker compose start'), BLOCKED)
  t.match(await user.type('swarmctl --as ci stack rm team'), /guard against Docker Compose stays.* down -p team/)
  t.match(await user.attempt('docker compose up -d'), BLOCKED)
  t.match(await user.type('swarmctl --as ci compose down'), LIFTED)
  await user.type('docker compose up -d')
})

t.test('a first up that has failed is lifted on both nodes that Compose ran on', options(), async (t) => {
  const file = `services: {db: {${BOX}, command: [sh, -c, 'test -z "$$FAILS" && sleep 999'], environment: [FAILS]}}`
  const users = [installation(t, 'both', file), installation(t, 'both', file, n1)] as const
  for (const user of users) await user.type('docker compose up -d; docker compose stop')
  t.match(await users[0].attempt('FAILS=1 swarmctl up --timeout 20s'), { code: 1 })
  for (const user of users) t.match(await user.attempt('docker compose up -d'), BLOCKED)
  await users[0].type('swarmctl down')
  for (const user of users) t.equal(await user.type(`docker compose up -d &>/dev/null; ${RUNNING}`), '1')
})

t.test('after a drain, the guard stays until the commands of down have brought the data back', options(), async (t) => {
  const user = installation(
    t,
    'left',
    `services: {db: {${BOX}, volumes: [rows:/named, /anonymous, ./data:/folder]}}\nvolumes: {rows: }`,
  )
  // The hosts share their files, so n2 gets a folder of its own.
  await user.type('mkdir ../own; cp compose.yaml ../own; mount --bind ../own "$PWD"')
  const append = (row: string) => `compose exec -T db sh -c 'echo ${row} | tee -a /named/f /anonymous/f /folder/f'`
  await user.type(`docker compose up -d; docker ${append('old')}; docker compose stop; swarmctl up`)
  await user.type('swarmctl volume move "n2/$PWD/data" n1; swarmctl node update --availability drain n2')
  await waitFor('the task', () => user.type(`swarmctl ${append('new')}`), WAIT_MS)
  const advice = await user.type('swarmctl up; swarmctl down')
  t.match(advice, /left_rows has moved from n2 to n1/)
  t.match(advice, /\/left\/data has moved from n2 to n1/)
  t.match(advice, /an anonymous volume on n2 was copied/)
  t.match(await user.attempt('docker compose up -d'), BLOCKED)
  const rest = await user.type(stepsIn(advice))
  t.match(await user.attempt('docker compose up -d'), BLOCKED, 'the anonymous volume is not back yet')
  t.match(await user.type(stepsIn(rest)), LIFTED)
  await user.type('docker compose start')
  t.equal(
    await user.type("docker compose exec -T db sh -c 'cat /named/f /anonymous/f /folder/f | xargs'"),
    'old new old new old new',
  )
})

t.test("the guard takes the name over from the cluster's network", options(), async (t) => {
  const user = installation(t, 'late', `services: {db: {${BOX}}}`)
  await user.type('swarmctl up --node n2')
  await user.type('docker volume create --label com.docker.compose.project=late late_old; swarmctl up')
  await user.type('swarmctl compose stop')
  const isStandIn = "docker network inspect -f '{{.ConfigOnly}}' late_default | grep true"
  await waitFor('the stand-in', () => user.type(isStandIn), WAIT_MS)
  t.match(await user.attempt('docker compose up -d'), BLOCKED)
  await user.type('swarmctl down; docker compose up -d')
  t.equal(await user.type('docker network ls -qf label=io.swarmctl.guard=late'), '')
})

t.test('the commands of down bring back the last write to a mounted file, with its owner', options(), async (t) => {
  const write = 'n=$$((n+1)); echo $$n >>/users; echo $$n >>/data/acknowledged'
  const command = `[sh, -c, 'trap exit TERM; while :; do ${write}; sleep 0.1; done']`
  const app = `${BOX}, user: "1000", restart: always, command: ${command}, volumes: [./users:/users, ./data:/data]`
  const user = installation(t, 'owned', `services: {app: {${app}}}`)
  await user.type('mkdir data; echo 0 >users; chown 1000 users data; docker compose up -d; docker compose stop')
  await user.type('swarmctl up')
  await waitFor('a kept write', () => user.type('swarmctl volume ls | grep owned_app.written'), WAIT_MS)
  const advice = await user.type('swarmctl down')
  const copy = (step: string): string => step.replace(':PATH', ':/users').replace('./PATH', 'users')
  const steps = advice.replace(/# for each changed file: (.*)/, (_, step: string) => copy(step))
  t.match(await user.type(stepsIn(steps)), LIFTED)
  t.equal(await user.type('tail -3 users; stat -c %u users'), await user.type('tail -3 data/acknowledged; echo 1000'))
})

t.test('a node that is away keeps its guard, and one that has left lifts it by itself', options(), async (t) => {
  const user = installation(t, 'away', `services: {db: {${BOX}}}`)
  await user.type('docker compose up -d; docker compose stop; swarmctl up --node n1')
  await n2.killSwarmd()
  t.match(await user.type('swarmctl down'), /stays on n2: the node does not answer/)
  await n2.startSwarmd()
  await untilNode(user, 'Ready')
  t.match(await waitFor('the lift', () => user.type("swarmctl down | grep 'can start'"), WAIT_MS), LIFTED)

  await user.type('swarmctl up --node n1')
  t.match(await n2.swarmctl(['swarm', 'leave', '--force']), { code: 0 })
  t.match(await user.attempt('docker compose up -d'), BLOCKED)
  t.match(await n2.swarmctl(['down', '-p', 'away', '--lift-guard']), { code: 0, stdout: /again on this machine/ })
  await user.type('docker compose start')
})

t.test('a project that 0.9.0 has moved gets the guard after the upgrade', options(), async (t) => {
  const { program } = await releasedPrograms(LAST_RELEASE)
  const user = installation(t, 'old', `services: {db: {${BOX}, restart: always, volumes: [./data:/data]}}`, n1)
  await n1.swarmctl(['swarm', 'leave', '--force'])
  await n1.restartSwarmd({ program })
  await user.type(`swarmctl swarm init --advertise-addr ${n1.address}`)
  await user.type('docker compose up -d; docker compose exec -T db touch /data/f; docker compose stop')
  t.match(await user.type('swarmctl up'), /There is no guard against Docker Compose on n1.*to unless-stopped/s)

  await n1.restartSwarmd({})
  await waitFor('the guard', () => user.type("swarmctl up | grep 'cannot start the project there'"), WAIT_MS)
  t.match(await user.attempt('docker compose start'), BLOCKED)
  t.match(await user.type('swarmctl down'), /\.\/data is outdated.*\{\.\/data: folder\}/s)
  t.match(await user.attempt('docker compose start'), BLOCKED)
  await user.type('swarmctl compose down --lift-guard; docker compose start')
})
