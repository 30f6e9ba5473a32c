// `swarmctl backup init`, `run`, `ls` and `off` before the API of one manager. The real restic is in e2e/volumes and soak/backups/backup-faults.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { NodeCommand } from '../../src/api/messages/node-command.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { secretsOf } from '../../src/daemon/support/redact.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { BackupRunner } from '../../src/manager/backups/backup-runner.ts'
import { repositoryOf, requireRepository } from '../../src/manager/backups/repository.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { LeaderLoops } from '../manager/support/leader-loops.ts'
import { ScriptedNodes } from '../manager/support/scripted-nodes.ts'
import { aNode } from '../support/objects.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import '../support/quick-scrypt.ts'

const PASSWORD = 'pa$$ wörd'
const SECRET = 'S3cr3t$key#1'
const S3 = 's3:https://127.0.0.1:1/shop'

const served = await ServedCluster.start(t)
const { cluster, access } = served
const { store, clock } = cluster
const nodes = new ScriptedNodes(clock)
const loops = { ...access.volumeLoops(), commands: nodes }
access.volumeLoops = () => loops
const steps = { state: async () => 'snapshot 0123abcd' }
LeaderLoops.start(t, () => [new BackupRunner({ ...cluster.context(access.random), ...loops, steps })])

const description = (Hostname: string, ResticProblem = '') => ({ Hostname, VolumeProblem: '', ResticProblem })
await cluster.changeNode('n1', () => ({ role: 'manager', description: description('n1') }))
const spec = { Name: 'shop_data', Labels: { [STACK_LABEL]: 'shop' } }
await cluster.write([
  { kind: 'create', object: aNode('a2', { role: 'worker', number: 2, description: description('a2') }) },
  {
    kind: 'create',
    object: aNode('a3', { role: 'worker', number: 3, description: description('a3', 'install restic') }),
  },
  { kind: 'create', object: newVolume('v', { spec, nodeId: 'a2', storage: 'plain', presence: 'present', stamp: 's' }) },
])

const printed: string[] = []
async function backup(line: string, stdin = '') {
  const ran = await served.swarmctl(['backup', ...line.split(' ')], { stdin })
  printed.push(ran.stdout, ran.stderr)
  return ran
}

function file(name: string, content: string | Buffer): string {
  writeFileSync(join(served.folder, name), content)
  return join(served.folder, name)
}

function failing(kind: NodeCommand['kind'], code: string, message: string, only?: string): void {
  nodes.before = (nodeId, command) => {
    if (command.kind === kind && nodeId === (only ?? nodeId)) throw new CodedError(code, message)
  }
}

const key = `--password-file ${file('key', `${PASSWORD}\n`)}`
const env = `--env-file ${file('env', `AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=${SECRET}\n`)}`

t.test('bad input is refused with its cause, and reaches no node', async (t) => {
  const refusals: readonly (readonly [string, string])[] = [
    ['run', 'set one with "swarmctl backup init"'],
    ['ls', 'set one with "swarmctl backup init"'],
    [`init backups ${key}`, "the repository's address must be"],
    [`init ${S3} ${key}`, 'needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'],
    ['init /srv/b', 'no password was given'],
    [`init /srv/b --password-file ${served.folder}/none`, 'no such file or directory'],
    [`init /srv/b --password-file ${file('empty', ' \r\n')}`, 'is empty'],
    [`init /srv/b --password-file ${file('two', `# comment\n${PASSWORD}\n`)}`, 'has more than one line'],
    [`init /srv/b --password-file ${file('latin', Buffer.from(PASSWORD, 'latin1'))}`, 'is not UTF-8'],
    [`init /srv/b ${key} --env-file ${file('bare', `\n${SECRET}\n`)}`, 'bare:2: write each line as NAME=VALUE'],
    [`init /srv/b ${key} --env-file ${file('open', `NO_PROXY="${SECRET}\n`)}`, 'open:1: write each line'],
    [
      `init /srv/b ${key} --env-file ${file('other', 'RESTIC_PASSWORD_COMMAND=x')}`,
      'cannot have RESTIC_PASSWORD_COMMAND',
    ],
    [
      `init sftp:u@127.0.0.1:/b ${key} --ssh-key ${file('pub', 'ssh-ed25519 AAAA')}`,
      'the private ssh key has the wrong',
    ],
    [`init ${S3} ${key} ${env} --cacert ${file('ca', 'text')}`, 'the CA certificate has the wrong format'],
  ]
  for (const [line, message] of refusals) t.match(await backup(line), { exitCode: 1, stderr: message }, line)
  t.same([nodes.sent, repositoryOf(store)], [[], undefined])
})

t.test('untidy files give the result of clean ones, and only a manager sees the user’s password', async (t) => {
  const untidyKey = file('utf16', Buffer.from(`\ufeff ${PASSWORD}\u0085\r\n\r\n`, 'utf16le'))
  const untidyEnv = `\ufeff# S3\r\n\r\n export AWS_ACCESS_KEY_ID = id  # mine\r\nAWS_SECRET_ACCESS_KEY='${SECRET}' \r\n`
  const ran = await backup(`init ${S3} --password-file ${untidyKey} --env-file ${file('untidy', untidyEnv)}`)
  t.match(ran, { exitCode: 0, stdout: /^Created the repository s3:.*\n.*\nThe next backup is at \S+T00:00:00Z;/ })
  t.equal(ran.stderr, 'WARNING: node a3 cannot back up its volumes: install restic\n')
  const environment = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: SECRET }
  t.same(nodes.sent[0]?.command, {
    kind: 'open-repository',
    creates: true,
    namesKey: true,
    access: { address: S3, password: PASSWORD, environment },
  })
  t.same(
    new Set(nodes.sent.flatMap((one) => (JSON.stringify(one).includes(PASSWORD) ? one.nodeId : []))),
    new Set(['n1']),
  )
  t.notMatch(JSON.stringify(repositoryOf(store)), PASSWORD)
})

t.test('a run says what it has stored, and ls lists it', async (t) => {
  const ran = await backup('run')
  const id = nodes.snapshots[0]?.id.slice(0, 8)
  t.has(ran, {
    exitCode: 0,
    stdout: `a2/shop_data: snapshot ${id}, 2KiB, 512B new, paused for 7ms\nstate: snapshot 0123abcd\nThe backup is complete.\n`,
  })
  t.match(
    (await backup('ls')).stdout,
    new RegExp(`^ID +KIND +NAME +NODE +SIZE +TAKEN AT +AGE\n${id} +volume +shop_data +a2 +2KiB `),
  )
  t.equal((await backup('ls --quiet shop')).stdout, `${id}\n`)
  t.equal((await backup('ls --format {{.Stack}}:{{.Run}} shop_data')).stdout, 'shop:1\n')
  t.match((await served.swarmctl(['volume', 'inspect', 'shop_data'])).stdout, `"Snapshot": "${id}`)
  t.match(await backup('ls -q blog'), { exitCode: 0, stdout: /^$/, stderr: 'No snapshot belongs to' })
})

t.test('a run that finds snapshots missing stores all again, and exits with 1', async (t) => {
  nodes.snapshots.length = 0
  t.match(await backup('run'), {
    exitCode: 1,
    stdout: /^LOST: the repository no longer has the last snapshot of .*shop_data\na2\/shop_data: snapshot /,
    stderr: 'earlier snapshots are lost',
  })
})

t.test('a run that fails exits with 1, and says why', async (t) => {
  failing('store-volumes', 'REPOSITORY_FULL', 'the store is full')
  t.match(await backup('run'), {
    exitCode: 1,
    stdout: 'a2/shop_data: FAILED: node a2 could not store it: the store is full\nstate: snapshot',
    stderr: 'the backup has failed for a2/shop_data; the cluster will try again',
  })
  failing('list-snapshots', 'REPOSITORY_DENIED', 'the keys are wrong')
  t.match(await backup('run'), { exitCode: 1, stdout: /^$/, stderr: 'nothing was backed up: the keys are wrong' })
  t.match(await backup('run --detach'), { exitCode: 0, stdout: 'in the background' })
})

t.test(
  'a second init changes nothing if it fails, and keeps the nodes’ key and the results for the same repository',
  async (t) => {
    const before = requireRepository(store)
    failing('open-repository', 'REPOSITORY_PASSWORD', 'the password is wrong')
    t.match(await backup(`init ${S3} ${env}`, 'wrong\n'), {
      exitCode: 1,
      stderr: 'node n1 cannot use the repository: the password is wrong',
    })
    t.has(repositoryOf(store), { access: before.access, keys: before.keys })
    nodes.before = () => undefined
    await backup(
      `init ${S3} ${key} --env-file ${file('new', `AWS_ACCESS_KEY_ID=new\nAWS_SECRET_ACCESS_KEY=${SECRET}`)}`,
    )
    const { password, keyId } = before.access
    const kept = { password, keyId, environment: { AWS_ACCESS_KEY_ID: 'new' } }
    t.has(repositoryOf(store), { access: kept, succeededAt: before.succeededAt })
    t.ok(
      [SECRET, password, requireRepository(store).keys.recipient].every((one) => [...secretsOf(store)].includes(one)),
    )
  },
)

t.test('another repository begins without results, and a node that lacks its folder is named', async (t) => {
  failing('probe-repository', 'REPOSITORY_MISSING', 'no repository', 'a2')
  t.match(await backup(`init /srv/b ${key}`), {
    exitCode: 0,
    stderr: 'node a2 cannot back up its volumes: it does not have this folder',
  })
  t.has(repositoryOf(store), { succeededAt: '', run: undefined })
})

t.test('a repair is a run, which carries its flag', async (t) => {
  failing('repair-repository', 'REPOSITORY_DENIED', 'the keys may only read')
  t.match(await backup('repair --detach'), { exitCode: 0, stdout: 'in the background' })
  t.match(await backup('repair --forget'), { exitCode: 1, stderr: 'the keys may only read' })
  t.match(requireRepository(store), { run: { repair: { forgets: true } }, damage: { message: 'has not ended' } })
})

t.test('off removes the record and the local copies, and names a node that keeps them', async (t) => {
  const recovery = { at: '', stateTakenAt: '', isRehearsal: false, writer: 'w', ancestors: [], images: [], notices: [] }
  await cluster.write([updateTo({ ...requireRepository(store), recovery })])
  t.match(await backup('off'), { exitCode: 1, stderr: 'a recovered cluster keeps its repository' })
  await cluster.write([updateTo({ ...requireRepository(store), recovery: undefined })])
  await cluster.takeDown('a3')
  t.match(await backup('off'), { exitCode: 0, stderr: 'node a3 may still have local copies for backups (it is down)' })
  t.same([repositoryOf(store), nodes.sent.at(-1)?.command], [undefined, { kind: 'trim-local-copies', keep: [] }])
  t.notMatch(printed.join(), SECRET)
  t.notMatch(printed.join(), PASSWORD)
})

t.test('a schedule that is never due is refused', async (t) => {
  const ran = await served.swarmctl(['swarm', 'update', '--label-add', 'io.swarmctl.backups.schedule=0 3 30 2 *'])
  t.match(ran, { exitCode: 1, stderr: 'is never due' })
})
