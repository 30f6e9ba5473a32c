// Users and their certificates, through `swarmctl` and the API of one manager with TLS.

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { ADMIN } from '../../src/api/rbac/rights.ts'
import type { UserJson } from '../../src/api/rbac/user-json.ts'
import type { SwarmSpec } from '../../src/api/spec.ts'
import { readTar } from '../../src/lib/encoding/read-tar.ts'
import { newUser, relabelled, userNamed } from '../../src/manager/rbac/users.ts'
import { open } from '../support/api-client.ts'
import { type Client, type RbacApi, rbacApi } from '../support/rbac-api.ts'

const api = await rbacApi(t)
const { admin, cluster } = api
const SHOP = { role: 'deployer', stacks: ['shop'] } as const

let files = 0
const newFile = (): string => join(api.folder, `file-${files++}`)
const rightsOf = (name: string) => userNamed(cluster.store, name)?.rights
const untilOf = (name: string) => userNamed(cluster.store, name)?.certificate?.until
const user = (...words: readonly string[]) => admin.swarmctl('user', ...words)
const roleOf = async (client: Client) => client.swarmctl('user', 'whoami', '--format', '{{.Role}} {{.Stacks}}')

async function partOf(file: string, name: string): Promise<string> {
  return String((await readTar(readFileSync(file))).find((part) => part.name === name)?.data)
}

async function writeLabels(client: Client, change: (labels: SwarmSpec['Labels']) => SwarmSpec['Labels']) {
  const { Version, Spec } = (await client.ask('GET', '/swarm')).json as { Version: { Index: number }; Spec: SwarmSpec }
  const body = { ...Spec, Labels: change(Spec.Labels) }
  return (await client.ask('POST', `/swarm/update?version=${Version.Index}`, { body })).status
}

/** Turns the users into the labels as which stored clusters of early releases have them. */
function storeAsLabels({ cluster }: RbacApi): void {
  const users = cluster.store.list('user')
  const labels = users.map(({ name, certificate }) => {
    const { serial, root, until, addresses } = certificate!
    return [
      `io.swarmctl-access.${name}`,
      `serial=${serial},root=${root},until=${until},address=${addresses[0]}`,
    ] as const
  })
  const removals = users.map(
    ({ id, meta }) => ({ kind: 'remove', objectKind: 'user', id, expectedVersion: meta.version }) as const,
  )
  cluster.apply([relabelled(cluster.store.cluster()!, Object.fromEntries(labels)), ...removals])
}

t.test('a user is created, listed, inspected, changed and removed', async (t) => {
  t.same(await user('create', 'ci', '--role', 'deployer', '--stack', 'shop', '--stack', 'blog, shop'), {
    code: 0,
    stdout: 'ci\n',
    stderr: 'ci is a deployer of the stacks blog, shop. "swarmctl context export ci" makes the certificate.\n',
  })
  await user('create', 'eve', '--role', 'viewer', '--logs')
  t.equal(
    (await user('ls')).stdout,
    [
      'NAME      ROLE       STACKS      LOGS      ACCESS',
      'ci        deployer   blog,shop   yes       no certificate',
      'eve       viewer     (all)       yes       no certificate\n',
    ].join('\n'),
  )
  t.equal((await user('ls', '--quiet')).stdout, 'ci\neve\n')
  t.equal((await user('ls', '--format', '{{.Name}}={{.Role}}')).stdout, 'ci=deployer\neve=viewer\n')
  t.equal((await user('inspect', '--format', '{{.Spec.Stacks}}', 'ci')).stdout, '[blog shop]\n')
  t.match(JSON.parse((await user('inspect', 'eve')).stdout), [{ Spec: { AllStacks: true, Logs: true } }])
  await user('update', '--role', 'operator', '--stack-add', 'wiki', '--stack-rm', 'blog', 'ci')
  t.same(rightsOf('ci'), { role: 'operator', stacks: ['shop', 'wiki'] })
  await user('update', '--all-stacks', 'ci')
  t.same(rightsOf('ci'), { role: 'operator' })
  await user('update', '--stack', 'shop', '--logs=false', 'eve')
  t.same(rightsOf('eve'), { role: 'viewer', stacks: ['shop'] })
  await user('update', '--role', 'admin', 'eve')
  t.same(rightsOf('eve'), ADMIN)
  t.same(await user('rm', 'ci', 'nobody', 'eve'), {
    code: 1,
    stdout: 'ci\neve\n',
    stderr: 'Error response from daemon: user nobody not found\n',
  })
})

t.test('bad input is refused with its cause, and changes nothing', async (t) => {
  await user('create', 'some', '--role', 'viewer', '--stack', 'shop')
  await user('create', 'all', '--role', 'viewer', '--all-stacks')
  const before = [...cluster.store.list('user')]
  const many = Array.from({ length: LIMITS.grantedStacks + 1 }, (_, at) => `s${at}`).join(',')
  const refusals: readonly (readonly [readonly string[], RegExp])[] = [
    [['create', 'bob'], /--role is required/],
    [['create', 'bob', '--role', 'Admin'], /invalid role "Admin": must be one of viewer, operator, deployer, admin/],
    [['create', 'a/b', '--role', 'viewer'], /user name "a\/b" is invalid/],
    [['create', 'some', '--role', 'viewer'], /user some already exists/],
    [['create', 'bob', '--role', 'viewer', '--stack', ''], /invalid stack name ""/],
    [['create', 'bob', '--role', 'viewer', '--stack', 'shop*'], /there are no patterns/],
    [['create', 'bob', '--role', 'viewer', '--stack', many], /the limit is 200/],
    [['create', 'bob', '--role', 'viewer', '--stack', 'x'.repeat(256)], /at most 255 characters/],
    [['create', 'bob', '--role', 'admin', '--stack', 'shop'], /an admin cannot be confined/],
    [['create', 'bob', '--role', 'viewer', '--stack', 'shop', '--all-stacks'], /conflicting options/],
    [['create', 'bob', '--role', 'operator', '--logs=false'], /only a viewer can be denied logs/],
    [['update', 'some', '--stack-rm', 'shpo'], /does not have the stack "shpo"/],
    [['update', 'all', '--stack-rm', 'shop'], /all has all stacks/],
    [['update', 'Some', '--role', 'admin'], /user Some not found/],
  ]
  for (const [words, stderr] of refusals) t.match(await user(...words), { code: 1, stderr })
  const { Version, Spec } = (await admin.ask('GET', '/swarmd/users/some')).json as UserJson
  const update = (version: number, body: object) =>
    admin.ask('POST', `/swarmd/users/some/update?version=${version}`, { body })
  t.match(await update(Version.Index - 1, Spec), { message: /out of sequence/ })
  t.match(await update(Version.Index, { ...Spec, Name: 'other' }), { message: /cannot be renamed/ })
  t.same(cluster.store.list('user'), before)
})

t.test('case 32: a user who has lost his last stack has none, not all', async (t) => {
  const last = await api.user('last', SHOP)
  t.match(await user('update', '--stack-rm', 'shop', 'last'), { stderr: 'last is a deployer of no stack.\n' })
  t.match(await roleOf(last), { stdout: 'deployer (none)\n' })
  await user('update', '--role', 'viewer', 'last')
  t.same(rightsOf('last'), { role: 'viewer', stacks: [] })
  await admin.ask('POST', '/swarmd/users/create', { body: { Name: 'bare', Role: 'viewer' } })
  t.same(rightsOf('bare'), { role: 'viewer', stacks: [] }, 'a client that leaves out empty fields grants nothing')
})

t.test('case 32: a certificate of the cluster that no user has gives nothing', async (t) => {
  await api.user('known', SHOP)
  for (const name of ['known', 'bare', 'unknown']) {
    const client = await api.clientFor({ kind: 'user', name, serial: '01' })
    t.equal((await client.ask('GET', '/services')).status, 403, name)
  }
})

t.test('everybody sees who he is, and only admins manage users', async (t) => {
  const dev = await api.user('dev', SHOP, '--expiry', '30d')
  t.match(
    (await dev.swarmctl('user', 'whoami')).stdout,
    /^Name: +dev \(user\)\nRole: +deployer\nStacks: +shop\nMay: +list or inspect; .*run commands in tasks\nAccess: +until \S+ \(4 weeks\)\n$/,
  )
  t.match(await roleOf(admin), { stdout: 'admin (all)\n' })
  const before = [...cluster.store.list('user')]
  for (const words of [
    ['user', 'ls'],
    ['user', 'inspect', 'dev'],
    ['user', 'create', 'friend', '--role', 'viewer', '--stack', 'shop'],
    ['user', 'update', '--role', 'admin', 'dev'],
    ['user', 'rm', 'known'],
    ['context', 'ls'],
    ['context', 'export', 'friend', newFile()],
    ['context', 'revoke', 'known'],
  ]) {
    t.match(await dev.swarmctl(...words), { code: 1, stderr: /administer/ }, words.join(' '))
  }
  t.same(cluster.store.list('user'), before)
})

t.test('case 31: a changed right applies to the next request, and ends open streams', async (t) => {
  const ops = await api.user('ops', SHOP)
  const events = await open(ops.socket, '/events')
  const ended = new Promise((resolve) => events.incoming.once('close', resolve))
  await user('update', '--role', 'viewer', '--stack', 'blog', 'ops')
  await ended
  t.match(await roleOf(ops), { stdout: 'viewer blog\n' })
  await user('rm', 'ops')
  t.match(await roleOf(ops), { code: 1, stderr: /the access of "ops" was revoked/ })
})

t.test(
  'case 33: a new user with a removed user’s name inherits nothing, and the old certificate nothing of him',
  async (t) => {
    const old = await api.user('twice', ADMIN)
    await user('rm', 'twice')
    await user('create', 'twice', '--role', 'viewer', '--stack', 'blog')
    t.equal(untilOf('twice'), undefined)
    t.match(await roleOf(old), { code: 1, stderr: /was revoked/ })
    t.match(await roleOf(await api.exported('twice')), { stdout: 'viewer blog\n' })
    t.match(await roleOf(old), { code: 1, stderr: /was replaced by a newer one/ })
  },
)

t.test('an export keeps the rights of a user, also after a revocation', async (t) => {
  const first = await api.user('kept', SHOP)
  t.match((await admin.swarmctl('context', 'ls')).stdout, /\nkept +until .* +tcp:\S+ +deployer +shop\n/)
  await admin.swarmctl('context', 'revoke', 'kept')
  t.match(await roleOf(first), { code: 1, stderr: /was revoked/ })
  t.notMatch((await admin.swarmctl('context', 'ls')).stdout, /kept/)
  const again = await admin.swarmctl('context', 'export', 'kept', newFile())
  t.match(again.stderr, /\nWhoever has it is a deployer of the stack shop through [^\n]*\n$/)
  t.same(rightsOf('kept'), SHOP)
})

t.test('an export for an unknown name makes an admin, says so, and names a similar user', async (t) => {
  await user('create', 'jenkins', '--role', 'deployer', '--stack', 'shop')
  for (const typo of ['jenkisn', 'JENKINS']) {
    const { stderr } = await admin.swarmctl('context', 'export', typo, newFile())
    t.match(stderr, `There was no user "${typo}", so it is a new ADMIN.`)
    t.match(
      stderr,
      `WARNING: did you mean "jenkins", a deployer of the stack shop? Then run: swarmctl user rm ${typo}\n`,
    )
    t.same(rightsOf(typo), ADMIN)
    await user('rm', typo)
  }
  t.notMatch((await admin.swarmctl('context', 'export', 'margaret', newFile())).stderr, /WARNING/)
})

t.test('an admin who is demoted gets only the stacks that are asked for', async (t) => {
  await user('create', 'tmp', '--role', 'admin')
  t.match(await user('update', 'tmp'), { code: 1, stderr: /nothing to change/ })
  t.match(await user('update', '--role', 'deployer', 'tmp'), { code: 1, stderr: /--all-stacks/ })
  const { Version, Spec } = (await admin.ask('GET', '/swarmd/users/tmp')).json as UserJson
  const body = { ...Spec, Role: 'deployer' }
  t.match(await admin.ask('POST', `/swarmd/users/tmp/update?version=${Version.Index}`, { body }), { status: 400 })
  await user('update', '--role', 'deployer', '--stack', 'shop', 'tmp')
  t.same(rightsOf('tmp'), SHOP)
})

t.test('no advice leads to the role admin', async (t) => {
  const eve = await api.user('eve', SHOP)
  const { message } = await eve.ask('POST', '/auth', { body: {} })
  t.match(message, /Only admins may.*--context default login/)
  t.notMatch(message, '--role admin')
  t.match((await eve.ask('GET', '/swarmd/channels')).message, /Only admins may$/)
  t.match(await eve.swarmctl('login'), { code: 1, stderr: /--context default login/ })
  await user('rm', 'eve')
  t.match(await roleOf(eve), { code: 1, stderr: /no such user.*user create eve/ })
})

t.test('a rotation of the CA warns that it ends certificates', async (t) => {
  const own = await rbacApi(t)
  await own.exported('alice')
  t.match(await own.admin.swarmctl('swarm', 'ca', '--rotate', '-d'), { stderr: /the rotation ends 1 certificate / })
})

t.test('nobody grants for longer than he has', async (t) => {
  const day = await api.user('day', ADMIN, '--expiry', '1d')
  for (const name of ['heir', 'hour']) await user('create', name, '--role', 'admin')
  const refusedFile = newFile()
  t.match(await day.swarmctl('context', 'export', '--expiry', '365d', 'year', refusedFile), {
    code: 1,
    stderr: /your own certificate ends at .* you cannot issue one that lasts longer/,
  })
  t.same([rightsOf('year'), existsSync(refusedFile)], [undefined, false])
  const file = newFile()
  t.match(await day.swarmctl('context', 'export', 'heir', file), { stderr: /together with your own certificate/ })
  t.equal(untilOf('heir'), untilOf('day'))
  const { validTo } = new X509Certificate(await partOf(file, 'tls/docker/cert.pem'))
  t.ok(Date.parse(validTo) <= Date.parse(untilOf('day') ?? ''), 'the certificate itself ends then')
  t.notMatch((await day.swarmctl('context', 'export', '--expiry', '1h', 'hour', newFile())).stderr, /together with/)
  t.match(await day.swarmctl('context', 'export', '--renew', 'day', newFile()), {
    stderr: /you cannot replace your own certificate/,
  })

  await api.user('long', { role: 'viewer', stacks: ['shop', 'blog'] })
  for (const more of [['--role', 'admin'], ['--stack-add', 'wiki'], ['--all-stacks'], ['--logs']]) {
    t.match(await day.swarmctl('user', 'update', ...more, 'long'), { code: 1, stderr: /longer than yours/ })
  }
  t.match(await day.swarmctl('user', 'update', '--stack-rm', 'blog', 'long'), { code: 0 })
  await day.swarmctl('context', 'export', '--renew', 'long', newFile())
  t.match(await day.swarmctl('user', 'update', '--role', 'admin', 'long'), { code: 0 })
})

t.test('case 37: the labels of the cluster revive, raise and extend no access', async (t) => {
  const own = await rbacApi(t)
  const [day, gone] = [await own.exported('day', '--expiry', '24h'), await own.exported('gone')]
  storeAsLabels(own)
  const kept = own.cluster.store.cluster()?.spec.Labels ?? {}
  await own.admin.swarmctl('context', 'revoke', 'gone')
  const label = 'io.swarmctl-access.day'
  const forged = { ...kept, [label]: kept[label]?.replace(/until=\d{4}/, 'until=2099') ?? '', own: 'label' }
  t.equal(await writeLabels(day, () => forged), 200)
  t.same(own.cluster.store.cluster()?.spec.Labels, { [label]: kept[label], own: 'label' })
  t.match(await roleOf(gone), { code: 1, stderr: /was revoked/ })

  await own.admin.swarmctl('user', 'update', '--role', 'deployer', '--all-stacks', 'day')
  t.equal(await writeLabels(own.admin, () => forged), 200)
  t.same(own.cluster.store.cluster()?.spec.Labels, { own: 'label' })
  t.match(await roleOf(day), { stdout: 'deployer (all)\n' })
  const { version } = own.cluster.store.cluster()!.meta
  t.match(await day.ask('POST', `/swarm/update?version=${version}`, { body: { Labels: forged } }), { status: 403 })
})

t.test('a context names this manager first, then the others that serve the API', async (t) => {
  const self = cluster.store.list('node')[0]!
  const others = [
    ['b', 'manager', '10.0.0.2', 'tcp://0.0.0.0:2376'],
    ['c', 'manager', 'fd00::3', 'tcp://[::]:3376'],
    ['d', 'manager', '10.0.0.4', undefined],
    ['e', 'manager', '10.0.0.5', 'tcp://127.0.0.1:2376'],
    ['f', 'worker', '10.0.0.6', 'tcp://0.0.0.0:2376'],
  ] as const
  for (const [at, [id, role, address, ApiAddress]] of others.entries()) {
    const object = {
      ...self,
      id,
      number: at + 2,
      spec: { Role: role },
      manager: role === 'manager' ? self.manager : undefined,
      status: { ...self.status, address },
      description: { ...(ApiAddress && { ApiAddress }) },
    }
    cluster.apply([{ kind: 'create', object }])
  }
  const metaOf = async (...flags: readonly string[]): Promise<unknown> => {
    const file = newFile()
    await user('create', 'far', '--role', 'admin')
    await admin.swarmctl('context', 'export', '--renew', ...flags, 'far', file)
    return JSON.parse(await partOf(file, 'meta.json'))
  }
  const meta = (...hosts: readonly string[]) => ({
    Name: 'far',
    Metadata: { Description: `swarmctl: until ${untilOf('far')?.slice(0, 10)}`, 'io.swarmctl.managers': hosts },
    Endpoints: { docker: { Host: hosts[0], SkipTLSVerify: false } },
  })
  t.same(await metaOf(), meta(`tcp://127.0.0.1:${api.port}`, 'tcp://10.0.0.2:2376', 'tcp://[fd00::3]:3376'))
  t.same(await metaOf('--address', 'tcp://b:1', '--address', 'tcp://a:1'), meta('tcp://b:1', 'tcp://a:1'))
  await admin.swarmctl('user', 'rm', 'far')
})

t.test('addresses and users have limits', async (t) => {
  const own = await rbacApi(t)
  const exportTo = (name: string, hosts: readonly string[]) =>
    own.admin.swarmctl('context', 'export', ...hosts.map((host) => `--address=tcp://${host}`), name, newFile())
  const hosts = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}:1`)
  for (const bad of ['a:99999', '999.1.1.1:1', '[:::]:1', 'a,b:1']) {
    t.match(await exportTo('bad', ['good:1', bad]), { stderr: /invalid address/ })
  }
  t.match(await exportTo('many', hosts('h', 17)), { stderr: /at most 16 addresses/ })
  for (const name of ['aa', 'bb', 'cc', 'dd', 'ee', 'ff']) await exportTo(name, hosts(name, 16))
  t.match(await exportTo('gg', hosts('gg', 5)), { stderr: /at most 100 hosts/ })
  t.match(await exportTo('gg', hosts('aa', 5)), { code: 0 })
  for (let at = own.cluster.store.count('user'); at < LIMITS.users; at++) {
    own.cluster.apply([{ kind: 'create', object: newUser({ name: `u${at}`, rights: SHOP }, `id${at}`, 0) }])
  }
  t.match(await exportTo('hh', ['aa0:1']), { stderr: /1000 users, which is the limit/ })
  t.match(await own.admin.swarmctl('user', 'create', 'hh', '--role', 'viewer'), { stderr: /1000 users/ })
})

t.test('a stored address that no URL parser takes does not stop the others', async (t) => {
  const own = await rbacApi(t)
  const alice = await own.exported('alice')
  const label = 'serial=1,root=x,until=2099-01-01T00:00:00Z,address=tcp://999.1.1.1:99999'
  own.cluster.apply([relabelled(own.cluster.store.cluster()!, { 'io.swarmctl-access.odd': label })])
  t.match(await roleOf(alice), { code: 0 })
})

t.test('durations take days, also in labels', async (t) => {
  const own = await rbacApi(t)
  const commands = [
    ['swarm', 'update', '--label-add', 'io.swarmctl.clean-up=7d'],
    ['service', 'create', '-d', '--no-resolve-image', '--label', 'io.swarmctl.restart.max-delay=1d12h', 'x'],
  ]
  t.match(await own.admin.swarmctl('swarm', 'update', '--cert-expiry', '30d'), { code: 0 })
  t.equal(own.cluster.store.cluster()?.spec.CAConfig?.NodeCertExpiry, 720 * 3600e9)
  for (const words of commands) t.match(await own.admin.swarmctl(...words), { code: 0 })
})
