// One machine with Docker: from nothing to a running service, through a restart, and back to nothing.

import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { damageFile, filesBelow } from '../support/file-damage.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { clusterFiles } from './support/cluster-files.ts'
import { bareLab } from './support/fresh-cluster.ts'
import { newestRaftFile } from './support/raft-log.ts'
import { waitFor } from './support/wait-for.ts'

const WAIT_MS = 120_000
/** The image of compose-examples/hello.yml answers HTTP on port 80. */
const IMAGE = 'hello:on-port-80'
const lab = await bareLab(t)
const host = lab.host('n1')

const engine = async (...args: string[]): Promise<string> => {
  const { code, stdout, stderr } = await host.docker(args)
  if (code !== 0) throw new Error(`docker ${args.join(' ')}: ${code} ${stderr}`)
  return stdout.trim()
}
const swarmctl = async (...args: string[]): Promise<string> => {
  const env = { ...host.clientEnv('swarmd'), HELLO_IMAGE: IMAGE }
  const { code, stdout, stderr } = await host.swarmctl(args, { env })
  if (code !== 0) throw new Error(`swarmctl ${args.join(' ')}: ${code} ${stderr}`)
  return stdout.trim()
}
const answer = () =>
  waitFor(
    'the service answers',
    async () => (await lab.client(['curl', '-s', '-m', '2', `http://${host.address}:8080/`])).stdout,
    WAIT_MS,
    host.paths.swarmdSocket,
  )
const containers = () =>
  engine('ps', '-a', '--no-trunc', '--format', '{{.ID}}', '--filter', 'label=com.docker.swarm.task.id')

const runtimeFiles = async () =>
  (await must(host.execArgv(['find', '/run/swarmd', '-mindepth', '1']))).split('\n').toSorted()
const filesBefore = await runtimeFiles()

const bare = await engine('create', 'hello:1')
await engine('commit', '--change', 'ENV PORT=80', bare, IMAGE)
await engine('rm', bare)
t.teardown(() => engine('rmi', '-f', IMAGE))

t.test('after two commands curl gets an answer', async (t) => {
  t.match(await swarmctl('swarm', 'init'), /^Swarm initialized: current node \(\w{25}\) is now a manager\./)
  const shown = await swarmctl('stack', 'deploy', '-c', join(projectRoot, 'compose-examples/hello.yml'), 'hello')
  t.match(shown, /Creating service hello_web/)
  t.match(await answer(), /^hello version=1 /)
})

quickTest('a restart of swarmd restarts no container and loses no state', async (t) => {
  const before = await containers()
  const node = await swarmctl('node', 'ls', '-q')
  await host.restartSwarmd()
  t.match(await answer(), /^hello version=1 /)
  t.equal(await swarmctl('node', 'ls', '-q'), node)
  t.equal(await swarmctl('stack', 'ls', '--format', '{{.Name}} {{.Services}}'), 'hello 1')
  t.equal(await containers(), before)
})

const directory = join(host.paths.swarmdData, 'swarm')
const damaged = () =>
  waitFor('the damage is told', async () => (await swarmctl('info')).includes('Swarm: error'), WAIT_MS)

soakTest('an only manager that has lost writes touches nothing, and the command that it names works', async (t) => {
  const before = await containers()
  for (const name of ['kept', 'maybe-lost']) await swarmctl('config', 'create', name, '/etc/hostname')
  await host.stopSwarmd()
  const log = newestRaftFile(host, '.log')
  await damageFile(log, 'cut short', undefined, 1)
  const files = await filesBelow(join(directory, 'raft'))
  await host.startSwarmd()
  await damaged()
  const told = /\.log has lost acknowledged writes.*`swarmctl swarm init --force-new-cluster`/
  t.match(await host.swarmctl(['status']), { code: 1, stderr: told })
  t.match((await host.docker(['info'], { to: 'swarmd' })).stdout, told)
  t.match(await host.swarmctl(['swarm', 'leave']), { code: 1, stderr: told })
  t.match(await host.swarmctl(['swarm', 'init']), { code: 1 })
  t.match(await answer(), /^hello version=1 /)

  await swarmctl('swarm', 'init', '--force-new-cluster')
  t.match(await swarmctl('config', 'ls', '--format', '{{.Name}}'), /^kept/)
  t.equal(await containers(), before)
  const folder = readdirSync(directory).find((name) => name.startsWith('damaged-'))!
  t.same(await filesBelow(join(directory, folder, 'raft')), files)
})

soakTest('an only manager without a readable snapshot names a restore, which works', async (t) => {
  const before = await containers()
  const backup = join(host.paths.dir, 'single.backup')
  const passphrase = ['--passphrase-file', '/etc/hostname']
  t.teardown(() => rmSync(backup, { force: true }))
  await swarmctl('swarm', 'backup', '-o', backup, ...passphrase)
  await host.killSwarmd()
  rmSync(join(directory, 'raft'), { recursive: true })
  await host.startSwarmd()
  await damaged()
  const { stderr } = await host.swarmctl(['status'])
  t.match(stderr, /CURRENT is missing.*--from-backup/)
  t.notMatch(stderr, /force-new-cluster/)
  t.match(await host.swarmctl(['swarm', 'init', '--force-new-cluster']), { code: 1, stderr: /no readable snapshot/ })
  await damaged()
  await swarmctl('swarm', 'init', '--from-backup', backup, ...passphrase)
  await host.restartSwarmd()
  t.equal(await swarmctl('stack', 'ls', '--format', '{{.Name}} {{.Services}}'), 'hello 1')
  t.equal(await containers(), before)
})

soakTest('swarmd stops and starts while its engine hangs', async (t) => {
  const before = await containers()
  host.pause('engine')
  try {
    await host.restartSwarmd()
    const logged = readFileSync(host.paths.swarmdLog, 'utf8').length
    await host.restartSwarmd()
    t.notMatch(readFileSync(host.paths.swarmdLog, 'utf8').slice(logged), /unfinished work/, 'reads do not delay it')
  } finally {
    host.resume('engine')
  }
  t.match(await answer(), /^hello version=1 /)
  t.equal(await containers(), before)
})

quickTest('leave --force leaves nothing, and the machine can start a new swarm', async (t) => {
  await swarmctl('swarm', 'leave', '--force')
  t.equal(await containers(), '')
  t.strictSame(clusterFiles(host.paths.swarmdData), [])
  t.strictSame(await runtimeFiles(), filesBefore)
  t.equal(await swarmctl('info', '-f', '{{.Swarm.LocalNodeState}}'), 'inactive')
  t.equal((await lab.client(['curl', '-s', '-m', '2', `http://${host.address}:8080/`])).code, 7, 'nothing listens')

  await swarmctl('swarm', 'init')
  t.equal(await swarmctl('service', 'ls', '-q'), '')
  await swarmctl('stack', 'deploy', '-c', join(projectRoot, 'compose-examples/hello.yml'), 'hello')
  t.match(await answer(), /^hello version=1 /)
})

soakTest("leave removes networks and swarmd-net although a task's files cannot be removed", async (t) => {
  const busy = '/run/swarmd/task-files/busy'
  await must(host.execArgv(['sh', '-c', `mkdir -p ${busy} && mount -t tmpfs busy ${busy}`]))
  const logged = readFileSync(host.paths.swarmdLog, 'utf8').length
  try {
    await swarmctl('swarm', 'leave', '--force')
  } finally {
    await must(host.execArgv(['sh', '-c', `umount ${busy} && rm -r /run/swarmd/task-files`]))
  }
  t.match(readFileSync(host.paths.swarmdLog, 'utf8').slice(logged), /EBUSY.*could not remove all containers/)
  t.equal(await engine('network', 'ls', '-q', '--filter', 'name=hello'), '')
  t.strictSame(await runtimeFiles(), filesBefore)
})
