// The TLS flags behave as in dockerd 28 (daemon/command/options.go, daemon.go; go-connections' tlsconfig).

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { parseOptions } from '../../src/daemon/options.ts'
import { apiTls } from '../../src/daemon/tls-flags.ts'
import { TestAuthority } from '../support/credentials.ts'

const folder = mkdtempSync(join(tmpdir(), 'tls-flags-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const authority = new TestAuthority()
const { certPem, keyPem } = authority.credentials({ role: 'manager' })
const files = { 'ca.pem': authority.root.certPem, 'cert.pem': certPem, 'key.pem': keyPem }
for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
writeFileSync(join(folder, 'empty.pem'), '')
const empty = { DOCKER_CERT_PATH: join(folder, 'absent') }
const filled = { DOCKER_CERT_PATH: folder }
const at = (name: string) => join(folder, name)

t.test('--tls or --tlsverify enables TLS, and clients are verified unless --tlsverify=false', async (t) => {
  t.same(apiTls({}, empty), { kind: 'off', isMeant: false })
  t.same(apiTls({ tls: false }, empty), { kind: 'off', isMeant: true })
  t.same(apiTls({ tls: true }, empty), { kind: 'cluster', verify: true })
  t.same(apiTls({ tlsverify: true }, empty), { kind: 'cluster', verify: true })
  t.same(apiTls({ tlsverify: false }, empty), { kind: 'cluster', verify: false })
  t.same(apiTls({ tls: false, tlsverify: true }, empty), { kind: 'cluster', verify: true })
})

t.test('flags name the certificate files, and missing ones come from DOCKER_CERT_PATH', async (t) => {
  t.match(apiTls({ tlsverify: true }, filled), { kind: 'files', options: { rejectUnauthorized: true } })
  const named = { tlsverify: true, tlscacert: at('ca.pem'), tlscert: at('cert.pem'), tlskey: at('key.pem') }
  t.match(apiTls(named, empty), { kind: 'files', certFile: at('cert.pem') })
  t.match(apiTls({ ...named, tlsverify: false, tlscacert: '/absent' }, empty), { options: { requestCert: false } })
})

t.test('errors have the texts of dockerd', async (t) => {
  const message = (flags: Parameters<typeof apiTls>[0], environment = empty) => {
    try {
      return apiTls({ tlsverify: true, ...flags }, environment).kind
    } catch (error) {
      return (error as Error).message.replaceAll(folder, '')
    }
  }
  t.equal(
    message({ tlscert: '/x.pem', tlskey: '/y.pem' }),
    'invalid TLS configuration: could not load X509 key pair (cert: "/x.pem", key: "/y.pem"): open /x.pem: no such file or directory',
  )
  t.match(message({ tlscacert: at('ca.pem') }), 'could not load X509 key pair (cert: "", key: ""): open : no such file')
  t.match(message({ tlskey: at('ca.pem') }, filled), /error reading X509 key pair - make sure the key is not encrypted/)
  t.equal(
    message({ tlscacert: '/ca.pem' }, filled),
    'invalid TLS configuration: could not read CA certificate "/ca.pem": open /ca.pem: no such file or directory',
  )
  t.equal(
    message({ tlscacert: at('empty.pem') }, filled),
    'invalid TLS configuration: failed to append certificates from PEM file: "/empty.pem"',
  )
  t.throws(() => apiTls({ tlscert: at('cert.pem') }, empty), {
    message: '--tlscert has no effect without --tlsverify, and the API would not be encrypted',
  })
})

t.test(
  'released addresses stay, and with --tlsverify the unix socket stays open for the first certificate',
  async (t) => {
    process.env.DOCKER_CERT_PATH = empty.DOCKER_CERT_PATH
    t.teardown(() => delete process.env.DOCKER_CERT_PATH)
    const hosts = async (...argv: readonly string[]) =>
      (await parseOptions(argv, '1')).hosts.map((host) =>
        host.kind === 'unix' ? host.path : `${host.host}:${host.port}`,
      )
    t.same(await hosts(), ['/run/swarmd/swarmd.sock'])
    t.same(await hosts('-H', 'tcp://0.0.0.0:2375'), ['0.0.0.0:2375'], 'released: without encryption, with a warning')
    t.same(await hosts('--tlsverify'), ['/run/swarmd/swarmd.sock', 'localhost:2376'])
    t.same(await hosts('--tlsverify', '-H', 'tcp://0.0.0.0:2376'), ['0.0.0.0:2376', '/run/swarmd/swarmd.sock'])
    t.same(await hosts('--tlsverify', '-H', 'unix:///a', '-H', 'tcp://[::]:2376'), ['/a', ':::2376'])
    t.same(await hosts('-H', 'unix:///a', '-H', '/a'), ['/a'], 'the unit and SWARMD_OPTS may name the same socket')
    const { tls } = await parseOptions(['--tls=false', '-H', 'tcp://0.0.0.0:2375'], '1')
    t.same(tls, { kind: 'off', isMeant: true })
  },
)

t.test('switches are read by the rules of Go, and any other value is refused', async (t) => {
  process.env.DOCKER_CERT_PATH = empty.DOCKER_CERT_PATH
  t.teardown(() => delete process.env.DOCKER_CERT_PATH)
  const read = (line: string) => parseOptions(line.split(' '), '1')
  const verified = { kind: 'cluster', verify: true }
  for (const value of ['1', 't', 'T', 'true', 'True', 'TRUE']) {
    t.same((await read(`--tlsverify=${value}`)).tls, verified)
    t.same((await read(`--tls=${value}`)).tls, verified)
    t.equal((await read(`-D=${value}`)).logLevel, 'debug')
  }
  for (const value of ['0', 'f', 'F', 'false', 'False', 'FALSE']) {
    t.same((await read(`--tlsverify=${value}`)).tls, { kind: 'cluster', verify: false })
    t.same((await read(`--tls=${value}`)).tls, { kind: 'off', isMeant: true })
  }
  for (const value of ['yes', 'on', '', 'tRUE', '2'])
    for (const name of ['tls', 'tlsverify', 'debug'])
      await t.rejects(read(`--${name}=${value} --${name}`), {
        code: 'INVALID_FLAG',
        message: `invalid argument "${value}" for "--${name}" flag: strconv.ParseBool: parsing "${value}": invalid syntax`,
      })
  for (const line of [
    '--tlsverify 1',
    '-- --tlsverify',
    '--tls.verify',
    '-tlsverify',
    '--no-group',
    '--tls --tlscacert',
  ])
    await t.rejects(read(line), { code: 'INVALID_FLAG' }, line)

  t.same((await read('--tlsverify=0 --tlsverify=1')).tls, verified, 'the last value counts')
  t.match(await read('-l warn -lerror -Gstaff -Htcp://127.0.0.1:1 --label a=1 --label=b=2'), {
    logLevel: 'error',
    group: 'staff',
    hosts: [{ port: 1 }],
    engineLabels: { a: '1', b: '2' },
  })

  t.same((await read('--tlsverify true')).tls, verified, 'released spellings stay')
  for (const line of ['--tls false', '--no-tls']) t.same((await read(line)).tls, { kind: 'off', isMeant: true })
  t.match(await read('--dataRoot /a --execRoot=/b --l warn'), { dataRoot: '/a', execRoot: '/b', logLevel: 'warn' })
  t.match(await read('--group --tlsverify --metrics-addr'), { group: 'docker', tls: verified })
})
