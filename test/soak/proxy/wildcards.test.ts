// The guide to wildcard certificates, with its own commands and files. The hook updates a primary BIND, and Pebble asks the secondary.

import { spawn } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { Web } from '../../e2e/support/web.ts'
import { blocksOf, GuideReader, prepareHost } from '../support/guide-reader.ts'
import { startAcmeServer } from './acme-server.ts'

const CERTIFICATE_SECONDS = 60
const OPTIONS = { timeout: 900_000 }
const BIND = join(projectRoot, '.build/tools/bind/usr')
const ACME_SH = join(projectRoot, '.build/tools/acme.sh')
const RECORD = '_acme-challenge.example.com.'
const block = blocksOf('docs/guides/wildcards.md')

t.setTimeout(3_600_000)
const lab = await namedLab(t, LAB_NAME, { managers: 1, workers: 0, images: 'https' })
const host = lab.host('n1')
const web = new Web(await Cluster.form(lab))
const [primary, secondary] = [lab.clientAddress, host.address]

const libraries = readdirSync(join(BIND, 'lib')).map((folder) => join(BIND, 'lib', folder))
const bind = (program: string) => ['env', `LD_LIBRARY_PATH=${libraries.join(':')}`, join(BIND, program)]
await prepareHost(host)
const reader = new GuideReader(host)
for (const program of ['bin/dig', 'bin/nsupdate', 'sbin/tsig-keygen']) {
  reader.write({ program: `#!/bin/sh\nexec ${bind(program).join(' ')} "$@"\n` })
  await reader.type(`install program /usr/local/bin/$(basename ${program})`)
}
await reader.type(`rm -f /etc/resolv.conf; echo nameserver ${primary} >/etc/resolv.conf`)
await reader.type(block('make a key'))

/** Writes a name server's files, and returns its command. `example.org` names a server that is down. */
function nameServer(address: string, zones: string): readonly string[] {
  const folder = join(reader.disk, address)
  mkdirSync(folder)
  for (const [zone, second] of Object.entries({ com: secondary, net: secondary, org: '127.0.0.9' })) {
    const records = ['@ 60 SOA ns1 root 1 60 60 600 1', '@ NS ns1', '@ NS ns2', `ns1 A ${primary}`, `ns2 A ${second}`]
    writeFileSync(join(folder, `example.${zone}.zone`), [...records, '* CNAME example.com.', ''].join('\n'))
  }
  const configuration = `
    options {
      directory "${folder}"; pid-file none; session-keyfile none; listen-on { ${address}; }; listen-on-v6 { none; };
      recursion no; dnssec-validation no; allow-transfer { any; }; notify explicit; also-notify { ${secondary}; };
    };
    controls { };
    ${zones.replaceAll('/etc/bind', reader.folder).replaceAll('/var/lib/bind', folder)}`
  writeFileSync(join(folder, 'named.conf'), configuration)
  return [...bind('sbin/named'), '-g', '-n', '1', '-c', join(folder, 'named.conf')]
}

const zones = block('For BIND')
const like = (zone: string) => zones.slice(zones.indexOf('zone ')).replaceAll('example.com', zone)
// The secondary has a copy of example.net that it never updates.
const copies = `
  zone "example.com" { type secondary; primaries { ${primary}; }; notify no; };
  zone "example.net" { type primary; file "example.net.zone"; notify no; };`
const records = (server: string, type = 'TXT', record = RECORD) =>
  reader.type(`dig +noall +answer ${type} ${record} @${server} | awk '$4 == "${type}" { print $5 }' | sort`)
for (const [address, [program = '', ...args]] of [
  [primary, lab.clientArgv(nameServer(primary, zones + like('example.net') + like('example.org')))],
  [secondary, host.execArgv(nameServer(secondary, copies))],
] as const) {
  const server = spawn(program, args, { stdio: 'ignore' })
  t.teardown(() => server.kill())
  await web.waitFor(`${address} has the zone`, () => records(address, 'SOA', 'example.com'))
}

const acme = await startAcmeServer(lab, web, host.address, CERTIFICATE_SECONDS, `${secondary}:53`)
t.teardown(() => acme.stop())
web.trust(acme.rootPem)
await web.swarmctl('config', 'create', 'acme', acme.trustFile)
await web.set(`image=${PROXY_IMAGE}`, `acme=${acme.directory}`, 'acme.trust=acme')
await web.create('web', '--update-monitor=1s', '--stop-grace-period=1s', '--label=io.swarmctl.http=http://plain.test')
await web.until(200, 'http://plain.test')

/** Waits until the proxy serves a valid wildcard certificate from Pebble other than `old`, and returns its serial number. */
function servedCertificate(old = ''): Promise<string> {
  const ask = `openssl s_client -connect ${host.address}:443 -servername any.example.com -CAfile ${web.caFile} -verify_return_error`
  return web.waitFor('a new certificate', async () => {
    const { stdout } = await lab.client([
      'sh',
      '-c',
      `${ask} </dev/null | openssl x509 -noout -serial -ext subjectAltName`,
    ])
    return stdout.includes('DNS:*.example.com') && stdout !== old && stdout
  })
}

t.test('the hook adds and removes only its own value, and waits for the secondary', OPTIONS, async (t) => {
  await reader.type(block('On **every manager**'))
  reader.append(block('/etc/dns-hook/key\n```'))
  await reader.type(`dns-hook present ${RECORD} -one; dns-hook present ${RECORD} two`)
  t.equal(await records(secondary), '"-one"\n"two"')
  await reader.type(block('Try it on each'))
  await reader.type(`dns-hook cleanup ${RECORD} -one`)
  t.equal(await records(primary), '"two"')
  await reader.type(`dns-hook cleanup ${RECORD} two`)

  const present = (zone: string) => reader.attempt(`WAIT_SECONDS=1 dns-hook present _acme-challenge.${zone}. value`)
  t.match(await present('example.net'), { code: 1, stdout: 'has not reached: ns2.example.net.' })
  t.match(
    await present('example.org'),
    { code: 0, stdout: 'do not answer: ns2' },
    'a server that is down stops no order',
  )
  t.match(await present('example.test'), { code: 1, stdout: 'no zone has' })
})

t.test('a wrong key is named, and then a wildcard is issued and renewed', OPTIONS, async (t) => {
  await reader.type('tsig-keygen swarmctl >/etc/dns-hook/key')
  await reader.type(block('## Order the certificate'))
  await web.waitFor('a failure', async () => Boolean((await web.route('*.example.com'))?.Certificate?.Failures))
  t.match(await reader.attempt('swarmctl why web'), { stdout: /the DNS hook failed.*BADSIG/s })

  await reader.type(block('On **every manager**'))
  // This only shortens the wait. It fails if an order with the wrong key was still under way.
  await reader.attempt("swarmctl route renew '*.example.com'; swarmctl route renew example.com")
  const first = await servedCertificate()
  t.equal((await web.echo('https://any.example.com')).name, 'web')
  t.equal((await web.echo('https://example.com')).name, 'web')
  t.not(await servedCertificate(first), first, 'it is renewed without a command')
  await web.waitFor('no record is left', async () => (await records(primary)) === '')
})

t.test('a provider of acme.sh takes the place of nsupdate', OPTIONS, async (t) => {
  const unpack = ['bash', join(projectRoot, 'lab/unpack-release.sh'), 'trixie', ACME_SH, 'usr/bin/acme.sh', 'acme.sh']
  await must(unpack, { timeoutMs: OPTIONS.timeout })
  const settings = block('## With a DNS provider').replace('/usr/', `${ACME_SH}/usr/`).replace('dns_cf', 'dns_nsupdate')
  reader.write({ settings: `${settings}NSUPDATE_SERVER=${primary}\nNSUPDATE_KEY=/etc/dns-hook/key\n` })
  // The lab's hosts share /var/lib with this machine.
  await reader.type('mount -t tmpfs tmpfs /var/lib')
  await reader.type('cp settings /etc/dns-hook/next; mv /etc/dns-hook/{next,settings}')
  // This provider's cleanup removes every value of a record, and a renewal may run at any time.
  await reader.type(block('Try it on each').replaceAll(RECORD, '_acme-challenge.trial.example.com.'))
  // The first order may have begun with the old settings.
  await reader.type("swarmctl route renew '*.example.com'")
  t.match(await reader.type("swarmctl route renew '*.example.com'"), 'has a new certificate')
  await web.waitFor('no record is left', async () => (await records(primary)) === '')
  const secret = /secret "(.*)"/.exec(readFileSync(join(reader.folder, 'swarmctl.key'), 'utf8'))?.[1] ?? ''
  t.notMatch(reader.printed, secret)
})
