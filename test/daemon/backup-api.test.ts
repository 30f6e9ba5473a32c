// `swarmctl swarm backup` with swarmd's API: the server sends only encrypted data, and a written backup can be opened again.

import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { newStateKeys } from '../../src/api/backups/state-keys.ts'
import { readBackup } from '../../src/api/kinds/backup-archive.ts'
import { run } from '../../src/cli/run.ts'
import { newAgeKey, openAgeFile, sealInSlices } from '../../src/lib/crypto/age-file.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { aService } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'
import '../support/quick-scrypt.ts'

const { folder, socket, cluster } = await serveApi(t)
await cluster.init({
  listenAddress: '',
  advertiseAddress: '',
  dataPathAddress: '',
  dataPathPort: 0,
  defaultAddressPools: [],
  subnetSize: 0,
  forceNewCluster: false,
  availability: 'active',
  spec: { Name: 'default', EncryptionConfig: { AutoLockManagers: true } },
  given: {},
})
const web = aService('web')
cluster.apply([
  {
    kind: 'create',
    object: { ...web, spec: { ...web.spec, Labels: { 'com.docker.stack.namespace': 'shop' } } },
  },
])

async function swarmctl(...words: readonly string[]) {
  const streams = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() }
  streams.stdin.end('typed in\n')
  const chunks: Buffer[] = []
  streams.stdout.on('data', (chunk: Buffer) => chunks.push(chunk))
  const code = await run(words, { HOME: folder, DOCKER_HOST: `unix://${socket}` }, streams)
  const stdout = Buffer.concat(chunks)
  return { code, stdout, text: stdout.toString(), stderr: String(streams.stderr.read() ?? '') }
}

const file = join(folder, 'swarm.age')
const passphraseFile = join(folder, 'passphrase')
writeFileSync(passphraseFile, 'correct horse\n')

async function newKeyFile(): Promise<{ readonly key: string; readonly recipient: string }> {
  const { identity, recipient } = await newAgeKey()
  const key = join(folder, `${recipient}.txt`)
  writeFileSync(key, identity)
  return { key, recipient }
}

t.test('a backup is encrypted with a passphrase, and inspect lists its contents', async (t) => {
  const made = await swarmctl('swarm', 'backup', '-o', file, '--passphrase-file', passphraseFile)
  t.match(made, { code: 0, text: '', stderr: /Backup written: / })
  t.equal(statSync(file).mode & 0o777, 0o600)
  const found = await swarmctl('swarm', 'backup', 'inspect', '--passphrase-file', passphraseFile, file)
  t.equal(found.code, 0, found.stderr)
  t.match(found.text, new RegExp(`Swarm: +${cluster.store.cluster()!.id}\n`))
  t.match(
    found.text,
    /Managers: +manager-1 127\.0\.0\.1:2377\nStacks: +shop\nNodes: +1\n(.*\n)*Services: +1\n(.*\n)*Whole: +yes/,
  )
})

t.test('a backup for a public key needs no secret, and the private key opens it', async (t) => {
  const { identity, recipient } = await newAgeKey()
  const { stdout, code } = await swarmctl('swarm', 'backup', '--recipient', recipient)
  t.equal(code, 0)
  const { objects } = await readBackup(await openAgeFile(stdout, identity))
  t.ok(objects.some((object) => object.kind === 'cluster' && object.rootCa.keyPem.includes('PRIVATE KEY')))
  t.notOk(stdout.includes('PRIVATE KEY'))
  writeFileSync(file, stdout)
  const inspect = (path: string, key: string) => {
    writeFileSync(join(folder, 'key.txt'), `# created: März\n${key}\n`, 'latin1')
    return swarmctl('swarm', 'backup', 'inspect', '--identity', join(folder, 'key.txt'), path)
  }
  t.match(await swarmctl('swarm', 'backup', 'inspect', file), { code: 1, stderr: /sealed for an age key/ })
  t.match(await inspect(file, identity), { code: 0 })
  const other = await newAgeKey()
  t.match(await inspect(file, other.identity), { code: 1, stderr: /passphrase or key does not open/ })
  writeFileSync(`${file}.cut`, stdout.subarray(0, -1))
  t.match(await inspect(`${file}.cut`, identity), { code: 1, stderr: /age\.cut: the file is damaged or incomplete/ })
  const earlier = await swarmctl('swarm', 'backup', '--snapshot', '7', '--recipient', recipient)
  t.equal(
    (await readBackup(await openAgeFile(earlier.stdout, identity))).manifest.clusterId,
    cluster.store.cluster()!.id,
  )
})

t.test("the key file of a repository opens a state, with the repository's password", async (t) => {
  const { recipient, sealedIdentity } = await newStateKeys('correct horse')
  const keys = t.testdir({ 'identity.age': sealedIdentity, right: 'correct horse\n', wrong: 'pony' })
  await swarmctl('swarm', 'backup', '-o', file, '--recipient', recipient)
  const inspect = (password: string, path = file) =>
    swarmctl(
      'swarm',
      'backup',
      'inspect',
      '-i',
      join(keys, 'identity.age'),
      '--passphrase-file',
      join(keys, password),
      path,
    )
  t.match(await inspect('right'), { code: 0 })
  t.match(await inspect('wrong'), { code: 1, stderr: /identity\.age: .*does not open/ })
  t.match(await inspect('right', keys), { code: 1, stderr: /is a folder.*backup recover/ })
})

t.test('on a terminal the passphrase is asked for twice, and no backup is written to one', async (t) => {
  const stdin = Object.assign(new PassThrough(), { isTTY: true })
  const streams = { stdin, stdout: new PassThrough(), stderr: new PassThrough() }
  const prompts: string[] = []
  streams.stderr.on('data', (chunk: Buffer) => {
    prompts.push(String(chunk))
    if (/Passphrase for the backup: $/.test(String(chunk))) stdin.write('correct horse\r')
    if (/Once more: $/.test(String(chunk))) stdin.write('correct hose\r')
  })
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  t.equal(await run(['swarm', 'backup'], environment, streams), 1)
  t.match(prompts.join(''), /Passphrase for the backup: \nOnce more: \nthe passphrases differ\n$/)
  t.equal(streams.stdout.read(), null, 'prompts are no output')
  const shown = { stdin, stdout: Object.assign(new PassThrough(), { isTTY: true }), stderr: new PassThrough() }
  t.equal(await run(['swarm', 'backup'], environment, shown), 1)
  t.match(String(shown.stderr.read()), /refusing to write a backup to a terminal/)
})

t.test('the unlock key can encrypt a backup', async (t) => {
  t.match(await swarmctl('swarm', 'backup', '--unlock-key'), { code: 1, stderr: /autolock is not turned on/ })
})

t.test('bad input is refused at once', async (t) => {
  const refused = async (words: readonly string[], stderr: RegExp) =>
    t.match(await swarmctl('swarm', 'backup', ...words), { code: 1, text: '', stderr })
  await refused(['--recipient', 'age1nobody'], /invalid recipient "age1nobody"/)
  await refused(['--recipient', 'age1x', '--unlock-key'], /cannot be combined/)
  await refused(['inspekt', 'x'], /unknown operand "inspekt"/)
  await refused(['inspect', join(folder, 'none')], /no such file/)
  const { recipient } = await newAgeKey()
  await refused(['-o', join(folder, 'none', 'x'), '--recipient', recipient], /failed to write the backup/)
  t.notOk(existsSync(join(folder, 'none')))
})

t.test('a backup is sent to a machine that is in no swarm, with what the flags say', async (t) => {
  const { key, recipient } = await newKeyFile()
  t.equal((await swarmctl('swarm', 'update', '--label-add', 'site=a')).code, 0)
  t.equal((await swarmctl('swarm', 'backup', '-o', file, '--recipient', recipient)).code, 0)
  const init = (...words: readonly string[]) => swarmctl('swarm', 'init', '--from-backup', file, '-i', key, ...words)
  t.match(await init(), { code: 1, stderr: /already part of a swarm/ })
  t.match(await init('--autolock'), { code: 1, stderr: /--autolock does not go with --from-backup/ })
  t.match(await swarmctl('swarm', 'init', '--await-nodes', '1m'), {
    code: 1,
    stderr: /--await-nodes is for --from-backup/,
  })
  t.equal((await swarmctl('user', 'create', 'ci', '--role', 'deployer', '--stack', 'shop')).code, 0)
  const { current } = cluster
  cluster.current = { kind: 'inactive' }
  t.match(await init('--backup-every', '1h'), { code: 1, stderr: /backup\.to is necessary as well/ })
  t.notOk(cluster.restored, 'labels are checked before the restore')
  const restored = init('--await-nodes', '90s', '--advertise-addr', '10.0.0.9', '--backup-to', '/new')
  while (!cluster.restored) await new Promise((resolve) => setImmediate(resolve))
  cluster.current = current
  t.match(await restored, { code: 0, text: /swarm rejoin 127\.0\.0\.1:2377/ })
  t.match((await restored).stderr, /restricted since:\n\n {4}ci: a deployer of the stack shop \(no valid certificate\)/)
  t.match(cluster.restored, { awaitNodesMs: 90_000, advertiseAddress: '10.0.0.9', availability: 'active' })
  t.equal(cluster.restored?.backup.objects.filter(({ kind }) => kind !== 'audit').length, 3)
  t.same(cluster.store.cluster()?.spec.Labels, { site: 'a', 'io.swarmctl.backup.to': '/new' }, 'merged by key')
  t.match(await swarmctl('swarm', 'rejoin', 'manager-2'), { code: 0, text: 'This node has found its swarm again.\n' })
  t.same(cluster.rejoined, ['manager-2:2377'])
})

t.test('a stack that was removed comes back, with its secrets and networks; what exists stays', async (t) => {
  const { key, recipient } = await newKeyFile()
  const labels = ['--label', 'com.docker.stack.namespace=blog']
  const run = async (...words: readonly string[]) => {
    const { code, text, stderr } = await swarmctl(...words)
    t.equal(code, 0, stderr)
    return text
  }
  const payload = join(folder, 'payload')
  writeFileSync(payload, 'opens it')
  await run('network', 'create', '-d', 'overlay', '--subnet', '10.9.0.0/24', 'blog_net')
  await run('secret', 'create', ...labels, 'blog_key', payload)
  await run('config', 'create', ...labels, 'blog_conf', payload)
  const attached = ['--network', 'blog_net', '--secret', 'blog_key', '--config', 'blog_conf']
  await run('service', 'create', '-d', '--no-resolve-image', ...labels, ...attached, '--name', 'blog_web', 'busybox')
  await run(
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    ...labels,
    '--mode=replicated-job',
    '--name=blog_migrate',
    'busybox',
  )
  const before = cluster.store.byName('service', 'blog_web')?.spec
  await run('swarm', 'backup', '-o', file, '--recipient', recipient)
  await run('service', 'rm', 'blog_web', 'blog_migrate')
  await run('secret', 'rm', 'blog_key')
  await run('network', 'rm', 'blog_net')

  const restored = await run('stack', 'restore', '--from', file, '-i', key, 'blog')
  t.match(restored, /Creating network blog_net\nCreating secret blog_key\nKeeping config blog_conf: it exists\n/)
  t.match(cluster.store.releasesOf('blog').at(-1), { cause: 'restore' })
  t.ok(cluster.store.byName('service', 'blog_migrate')?.jobStatus?.isIdle, 'an old migration does not run again')
  const secret = cluster.store.byName('secret', 'blog_key')
  t.equal(Buffer.from(secret?.spec.Data ?? '', 'base64').toString(), 'opens it')
  const network = cluster.store.byName('network', 'blog_net')
  t.match(network?.spec.IPAMOptions?.Configs, [{ Subnet: '10.9.0.0/24' }])
  const after = cluster.store.byName('service', 'blog_web')?.spec
  t.match(after?.TaskTemplate?.ContainerSpec?.Secrets, [{ SecretID: secret?.id }])
  t.match(after?.TaskTemplate?.Networks, [{ Target: network?.id }])
  t.same(after?.TaskTemplate?.ContainerSpec?.Configs, before?.TaskTemplate?.ContainerSpec?.Configs)
  t.match(await run('stack', 'restore', '--from', file, '-i', key, 'blog'), /Keeping service blog_web: it exists/)
  t.match(await swarmctl('stack', 'restore', '--from', file, '-i', key, 'blogg'), {
    code: 1,
    stderr: /the backup has no stack "blogg": it has blog, shop/,
  })
})

t.test('a job that was paused in the backup is restored paused', async (t) => {
  const run = async (line: string, ...more: readonly string[]) => {
    const { code, text, stderr } = await swarmctl(...line.split(' '), ...more)
    t.equal(code, 0, stderr)
    return text
  }
  const create = 'service create -d --no-resolve-image -l com.docker.stack.namespace=jobs --mode replicated-job'
  for (const name of ['active', 'paused', 'resumed'])
    await run(`${create} --name jobs_${name} -l`, 'io.swarmctl.schedule=30 2 * * *', 'busybox')
  await run('job pause jobs_paused jobs_resumed')
  const { key, recipient } = await newKeyFile()
  await run('swarm backup -o', file, '--recipient', recipient)
  await run('job resume jobs_resumed')
  await run('service rm jobs_active jobs_paused')
  t.match(await run('stack restore jobs --from', file, '-i', key), 'Pausing job jobs_paused')
  t.same((await run('job ls')).match(/^\S+(?=.* paused by )/gm), ['jobs_paused'])
})

t.test('swarmctl saves a backup that it cannot read', async (t) => {
  const future = Buffer.from('a format of the future')
  const newer = createServer((request, response) => {
    const recipient = new URL(request.url ?? '', 'http://swarmd').searchParams.get('recipient')
    if (recipient === null) response.end()
    else void sealInSlices(future, recipient, new SystemClock()).then((sealed) => response.end(sealed))
  }).listen(join(folder, 'newer.sock'))
  t.teardown(() => newer.close())
  const host = `unix://${join(folder, 'newer.sock')}`
  t.match(await swarmctl('-H', host, 'swarm', 'backup', '-o', file, '--passphrase-file', passphraseFile), { code: 0 })
  t.same(Buffer.from(await openAgeFile(readFileSync(file), 'correct horse')), future)
})
