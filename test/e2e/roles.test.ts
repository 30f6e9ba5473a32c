// The everyday commands of each role, with the real docker CLI and swarmctl over TLS, from another machine. `shop` is the users' stack, and
// `blog` is somebody else's. daemon/route-roles tries every request.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmctlLauncher } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import type { RunResult } from '../../lab/run.ts'
import { type AuditRecord, isRead } from '../../src/api/cluster/audit.ts'
import { quickOrFull, quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { waitFor } from './support/wait-for.ts'

const DEADLINE_MS = 120_000
const PASSWORD = 'CANARYpassword'
const ROLES = ['viewer', 'operator', 'deployer'] as const
type Role = (typeof ROLES)[number]

const cluster = await freshCluster(t, { workers: ['n2'], outside: ['n3'] })
const [manager, other, laptop] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const folder = mkdtempSync(join(projectRoot, '.build/roles-'))
const file = join(folder, 'stack.yml')
writeFileSync(join(folder, 'content'), PASSWORD)
writeFileSync(
  file,
  `version: '3.8'
services:
  web:
    image: busybox
    command: [sh, -c, 'echo started; exec pause']
    environment: { PASSWORD: ${PASSWORD} }
    volumes: ['data:/data']
    secrets: [key]
    configs: [conf]
    deploy:
      placement: { constraints: ['node.hostname==${other.name}'] }
      update_config: { monitor: 1ms }
      rollback_config: { monitor: 1ms }
volumes: { data: {} }
secrets: { key: { file: ./content } }
configs: { conf: { file: ./content } }
`,
)

const far = (argv: readonly string[]): Promise<RunResult> =>
  laptop.exec(['env', `DOCKER_CONFIG=${join(folder, 'docker')}`, ...argv], { timeoutMs: DEADLINE_MS })
const docker = (role: Role, line: string): Promise<RunResult> => far(['docker', '--context', role, ...line.split(' ')])
const swarmctl = (role: Role, line: string): Promise<RunResult> =>
  far([process.execPath, swarmctlLauncher, '--context', role, ...line.split(' ')])
const env = (): Promise<string> =>
  cluster.docker(manager, 'service', 'inspect', '--format', '{{.Spec.TaskTemplate.ContainerSpec.Env}}', 'shop_web')

await manager.restartSwarmd({
  args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'],
  env: { DOCKER_CERT_PATH: '/nonexistent' },
})
t.teardown(async () => {
  for (const stack of ['shop', 'blog']) await cluster.reset(stack)
  await other.docker(['volume', 'rm', '--force', 'shop_data', 'blog_data'])
  await manager.restartSwarmd({})
  rmSync(folder, { recursive: true })
})
for (const role of ROLES) {
  await cluster.api(manager, 'POST', '/swarmd/users/create', { Name: role, Role: role, Stacks: ['shop'] })
  await cluster.swarmctl(manager, 'context', 'export', role, join(folder, role))
  await far(['docker', 'context', 'import', role, join(folder, role)])
}
await cluster.docker(manager, 'stack', 'deploy', '--resolve-image=never', '-c', file, 'blog')

t.test('a deployer deploys his stack with either client, and no other stack', async (t) => {
  t.match(await docker('deployer', `stack deploy -c ${file} shop`), { code: 0, stdout: /Creating service shop_web/ })
  t.match(await swarmctl('deployer', `stack deploy --detach=false --resolve-image=never -c ${file} shop`), { code: 0 })
  t.match(await docker('deployer', `stack deploy -c ${file} news`), { code: 1, stderr: /news/ })
  t.match(await docker('operator', `stack deploy -c ${file} shop`), { code: 1, stderr: /deployer/ })
})

quickTest(
  'cases 7, 8 and 34: a viewer sees his stack, without its passwords and without the other stack',
  async (t) => {
    const hasVolume = async (): Promise<boolean> => (await docker('viewer', 'volume ls -q')).stdout === 'shop_data\n'
    await waitFor('the managers know the volume', hasVolume, DEADLINE_MS)
    const shows = async (client: typeof docker, line: string, expected: RegExp): Promise<void> => {
      const { code, stdout, stderr } = await client('viewer', line)
      t.match(
        { code, stdout, stderr },
        { code: 0, stdout: expected, stderr: /^(WARNING: .*\n)*$/ },
        `${client.name} ${line}`,
      )
      t.notMatch(stdout, /blog|CANARY|Q0FOQVJZ|SWMTKN/)
    }
    for (const [line, expected] of [
      ['info', /Is Manager: true/],
      ['node ls', /Leader/],
      ['stack ls', /shop +1/],
      ['stack ps shop', /shop_web\.1 .* Running/],
      ['stack services shop', /shop_web +replicated +1\/1/],
      ['service inspect --pretty shop_web', /PASSWORD=<hidden>[\s\S]*Networks: shop_default/],
      ['config inspect shop_conf', /shop_conf/],
      ['secret ls', /shop_key/],
      ['network ls', /shop_default/],
      ['ps', /shop_web\.1/],
      [
        `events --since 0 --until ${Math.floor(Date.now() / 1000) + 1}`,
        /service create .*shop_web[\s\S]*container start /,
      ],
    ] as const)
      await shows(docker, line, expected)
    await shows(swarmctl, `why ${other.name}`, /shop_web\.1/)
    await shows(swarmctl, 'volume ls', /shop_data/)
    t.match(await docker('viewer', 'service ps blog_web'), { code: 1, stderr: /no such service: blog_web/ })
    t.match(await docker('viewer', 'service logs shop_web'), { code: 1, stderr: /logs/ })
    t.match(await docker('viewer', 'service scale -d shop_web=2'), { code: 1, stderr: /operator/ })
  },
)

soakTest('an operator reads logs, scales, restarts and rolls back, and the environment stays', async (t) => {
  t.match(await docker('operator', 'service logs shop_web'), { code: 0, stdout: /shop_web\.1.*started/ })
  t.match(await docker('operator', 'service scale shop_web=2'), { code: 0, stdout: /converged/ })
  t.match(await docker('operator', 'service rollback -d shop_web'), { code: 0 })
  t.match(await swarmctl('operator', 'service update --force shop_web'), { code: 0 })
  t.match(await docker('operator', 'service update -d --force shop_web'), { code: 0 })
  t.match(await docker('operator', 'service update -d --env-add A=1 shop_web'), { code: 1, stderr: /deployer/ })
  t.match(await env(), `[PASSWORD=${PASSWORD}]`)
})

quickTest('a deployer runs commands in his tasks on any node, and removes his stack', async (t) => {
  t.match(await docker('deployer', 'service update --env-add A=1 shop_web'), { code: 0 })
  const task = (await docker('deployer', 'ps -q')).stdout.trim()
  t.match(await docker('deployer', `exec ${task} cat /run/secrets/key`), { code: 0, stdout: PASSWORD })
  t.match(await docker('operator', `exec ${task} true`), { code: 1, stderr: /deployer/ })
  const foreign = (await other.docker(['ps', '-q', '--filter', 'name=blog_web'])).stdout.trim()
  t.match(await docker('deployer', `exec ${foreign} true`), { code: 1, stderr: /No such container/ })
  t.match(await docker('deployer', 'run --rm busybox true'), { stderr: /admin/ })
  await docker('deployer', 'stack rm blog')
  t.match(await docker('deployer', 'stack rm shop'), { code: 0, stdout: /Removing network shop_default/ })
  t.equal((await cluster.docker(manager, 'stack', 'ls', '--format', '{{.Name}}')).trim(), 'blog')
})

t.test('no command has read something on the side that its role may not read', async (t) => {
  const lines = await cluster.swarmctl(manager, 'audit', '--outcome', 'refused', '--format', 'json')
  const refused = lines
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as AuditRecord)
  const reads = refused.filter((record) => isRead(record) && ROLES.some((role) => role === record.User))
  const expected = quickOrFull(/^viewer GET \/services\/\w+\/logs[^,]*$/, /^$/)
  t.match(reads.map(({ User, Request }) => `${User} ${Request}`).join(), expected)
})
