// `swarmctl status` through the API: what it prints, its exit code, what a restricted caller gets, and daemons that have no status.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import type { StatusJson } from '../../src/api/observe/problems.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { replicatedSpec } from '../manager/support/small-cluster.ts'
import { swarmctlAt } from '../support/rbac-api.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { serveRoles, USERS } from '../support/served-roles.ts'
import { eventually, threeManagers } from '../support/three-managers.ts'
import { leaksIn } from '../support/two-stacks.ts'

const served = await ServedCluster.start(t)
const status = (...words: readonly string[]) => served.swarmctl(['status', ...words])
const create = (stack: string, name: string, image: string) =>
  served.cluster.create(`${stack}_${name}`, replicatedSpec(1, { image, Labels: { [STACK_LABEL]: stack } }))

t.test('a healthy cluster gets one line and the exit code 0', async (t) => {
  await create('blog', 'web', 'ok')
  await served.pass(1_000)
  const stdout = 'No problems. Nodes ready: 1/1, services whole: 1/1, tasks running: 1/1.\n'
  t.same(await status(), { exitCode: 0, stdout, stderr: '' })
})

t.test('a problem comes with its cause and a command, and escape codes stay text', async (t) => {
  await create('shop', 'web', 'missing:\u001b[2J')
  await served.pass(5_000)
  const { exitCode, stdout, stderr } = await status()
  t.same([exitCode, stderr], [1, ''])
  t.same(stdout.replace(/\(\d seconds\)/, '(AGE)').split('\n'), [
    'CRITICAL  shop_web keeps failing in 1 of 1 replica (AGE)',
    '          No such image: missing:\\u001b[2J',
    '          Correct the service, or the node that rejects it.',
    '          $ swarmctl why --type service shop_web',
    '',
    '1 problem. Nodes ready: 1/1, services whole: 1/2, tasks running: 1/2.',
    '',
  ])
  t.match(await served.swarmctl(['why', '--type', 'service', 'shop_web']), { exitCode: 0 })
  t.match(await status('-q'), { exitCode: 1, stdout: /^service\/shop_web\n$/ })
  t.match(await status('--format', '{{range .Problems}}{{.Object.Name}}{{end}}'), { stdout: /^shop_web\n$/ })
  t.match(JSON.parse((await status('--format', 'json')).stdout), { Problems: [{ Kind: 'crash-loop', Stack: 'shop' }] })
})

t.test('named stacks decide the exit code, and an unknown one is refused', async (t) => {
  t.match(await status('blog'), { exitCode: 0, stdout: /services whole: 1\/1/ })
  t.match(await status('blog', 'shop', 'shop'), { exitCode: 1, stdout: /services whole: 1\/2/ })
  t.match(await status('blgo'), { exitCode: 1, stderr: /nothing found in stack: blgo/ })
})

t.test('a flood of one kind fits one screen and hides no other kind', async (t) => {
  for (let n = 10; n < 22; n++) await create('shop', `s${n}`, 'missing')
  await served.cluster.changeNode('n1', ({ description }) => ({ description: { ...description, BackupProblem: 'x' } }))
  await served.pass(3_000)
  const { stdout } = await status()
  t.ok(stdout.trimEnd().split('\n').length <= 24)
  t.match(stdout, /WARNING +node n1 writes no backups of the cluster\n +x\n/)
  t.match(stdout, /CRITICAL +10 more, crash-loop: shop_s\d\d, /)
  t.equal((await status('--all')).stdout.match(/keeps failing/g)?.length, 13)
})

t.test('a restricted caller gets the problems of his stacks, without hidden values', async (t) => {
  const roles = await serveRoles(t)
  const stacksFor = async (user: keyof typeof USERS) => {
    const { stdout } = await swarmctlAt(roles.socketOf(user), ['status', '--format', 'json'])
    t.same(leaksIn(stdout, user === 'admin' ? USERS['viewer-of-all'] : USERS[user]), [], user)
    return [...new Set((JSON.parse(stdout) as StatusJson).Problems.map(({ Stack }) => Stack))].filter(Boolean).sort()
  }
  t.same(await stacksFor('viewer'), ['shop'])
  t.same(await stacksFor('deployer'), ['shop'])
  t.same(await stacksFor('viewer-of-all'), ['blog', 'shop'])
  t.match(await swarmctlAt(roles.socketOf('viewer'), ['status', 'blog']), { stderr: /nothing found in stack: blog/ })
})

t.test('a follower gives the leader’s list, and answers by itself without a leader', async (t) => {
  const [leader, follower, third] = (await threeManagers(t)).members
  const ask = () => swarmctlAt(follower.socket, ['status'])
  await third.stop()
  await eventually(async () => /manager m3 is unreachable\n.*the loss of one more/.test((await ask()).stdout))
  await leader.stop()
  t.match(await ask(), {
    code: 1,
    stdout: /^CRITICAL +this manager reaches no leader: .* the other managers may have one/,
    stderr: /^$/,
  })
})

t.test('a worker, an older swarmd and a Docker Engine are named as such', async (t) => {
  served.access.current = {
    kind: 'worker',
    nodeId: 'n1',
    nodeAddress: '',
    managers: [{ nodeId: 'm', address: '10.0.0.1:2377' }],
  }
  t.match(await status(), { exitCode: 1, stderr: /this node is a worker.*\(10\.0\.0\.1\)/ })
  const Since = '2026-01-01T00:00:00.5Z'
  const task = { ID: 'a', Name: 'web.1', State: 'running', Since, Restarts: 2, Error: 'exit \u001b' } as const
  const ended = {
    ...task,
    Name: 'db.1',
    State: 'failed',
    Restarts: 0,
    Error: '',
    NotRestarted: 'it is fenced',
  } as const
  served.access.nodeStatus = () => ({ Tasks: [task] })
  t.match(await status(), { exitCode: 1, stdout: /^$/ }, 'with a leader, it shows no tasks')
  served.access.nodeStatus = () => ({ NoLeaderSince: Since, Resumes: true, Tasks: [task, ended] })
  t.match(await status(), {
    exitCode: 1,
    stdout:
      /^This node has had no leader since 2026-01-01T00:00:00Z .*\nAfter a reboot .*\n\nTASK .*\ndb.1 +Failed .* 0 +not restarted: it is fenced\nweb.1 +Running .* 2 +exit \\u001b\n$/,
  })
  t.match(await status('--format', 'json'), { exitCode: 1, stdout: /^$/ })
  served.access.nodeStatus = () => ({ NoLeaderSince: Since, Resumes: false, Tasks: [ended] })
  t.match(await status(), { stdout: /lacks the label io\.swarmctl\.resume=true/ })
  served.access.nodeStatus = () => ({ NoLeaderSince: Since, Resumes: true, Tasks: [{ ...task, ResumedAt: Since }] })
  t.match(await status(), { stdout: /it resumes the tasks.*web\.1 .*; resumed .* ago\n$/s })
  for (const [Server, stderr] of [
    ['swarmd/0.1.0 (linux)', /is swarmd 0\.1\.0/],
    ['Docker/28.5.1 (linux)', /is a Docker Engine/],
  ] as const) {
    const socket = join(served.folder, Server.slice(0, 6))
    const daemon = createServer(({ url = '' }, response) => {
      response.writeHead(url.endsWith('/_ping') ? 200 : 404, { Server, 'Content-Type': 'application/json' })
      response.end('{"message":"page not found"}')
    })
    await once(daemon.listen(socket), 'listening')
    t.match(await swarmctlAt(socket, ['status']), { code: 1, stderr })
    daemon.close().closeAllConnections()
  }
})
