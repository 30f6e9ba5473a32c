// The names of an external service with BIND as the outside's name server, for clients with glibc, musl and Go's own resolver.

import { spawn } from 'node:child_process'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { clientAddress, projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { BACKEND_SUFFIX, externalBackend } from '../../../src/api/networks/backend-address.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { insideOf } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'

const WAIT_MS = 90_000
const OPTIONS = { timeout: 600_000 }
const BIND = join(projectRoot, '.build/tools/bind/usr')
const MUSL = join(projectRoot, '.build/tools/musl')
const RCLONE = join(projectRoot, '.build/tools/rclone/usr/bin/rclone')
const HOST = 'db.example.com'
const PRINT_ADDRESS = `#include <netdb.h>
#include <stdio.h>
int main(int count, char **words) {
  struct addrinfo *found;
  char text[64];
  if (getaddrinfo(words[1], 0, 0, &found)) return 1;
  getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, 0, 0, NI_NUMERICHOST);
  return puts(text) < 0;
}`
/** Answers with the address that the client has connected to. */
const SERVER = `require('http').createServer(({ socket }, response) => response.end(socket.localAddress)).listen(5001, '0.0.0.0')
  process.stdin.on('end', process.exit).resume()`

const name = 'e2eextn'
t.setTimeout(1_200_000)
const engineConfigs = { n1: { dns: [clientAddress(name)] } }
const lab = await namedLab(t, name, { managers: 1, workers: 0, images: 'https', engineConfigs })
const cluster = await Cluster.form(lab)
const n1 = lab.host('n1')
const swarmctl = (line: string): Promise<string> => cluster.swarmctl(n1, ...line.split(' '))
const file = (base: string): string => join(lab.dir, base)

await must(
  ['bash', join(projectRoot, 'lab/unpack-release.sh'), 'trixie', MUSL, 'usr/bin/ld-musl-config', 'musl', 'musl-dev'],
  { timeoutMs: OPTIONS.timeout },
)
writeFileSync(file('print.c'), PRINT_ADDRESS)
const compile = `cd ${lab.dir}; gcc -o glibc print.c; lib=$(echo ${MUSL}/usr/lib/*-musl)
  gcc -o musl -static -nostdinc -nostdlib -isystem ${MUSL}/usr/include/*-musl $lib/crt1.o $lib/crti.o print.c $lib/libc.a -lgcc $lib/crtn.o`
await must(['bash', '-ec', compile])

const libraries = readdirSync(join(BIND, 'lib')).map((folder) => join(BIND, 'lib', folder))
const bind = (program: string): string[] => ['env', `LD_LIBRARY_PATH=${libraries.join(':')}`, join(BIND, program)]
writeFileSync(file('zone'), `@ 1 SOA ns1 root 1 60 60 600 1\n@ NS ns1\nns1 A ${lab.clientAddress}\ndb CNAME real\n`)
writeFileSync(
  file('named.conf'),
  `options { directory "${lab.dir}"; pid-file none; session-keyfile none; listen-on { ${lab.clientAddress}; }; listen-on-v6 { none; };
    recursion no; dnssec-validation no; };
  controls { };
  zone "example.com" { type primary; file "zone"; notify no; allow-update { any; }; };`,
)
const started = (argv: readonly string[]) => spawn(argv[0]!, argv.slice(1), { stdio: ['pipe', 'ignore', 'ignore'] })
const named = started(lab.clientArgv([...bind('sbin/named'), '-g', '-n', '1', '-c', file('named.conf')]))
const servers = [lab.clientArgv([process.execPath, '-e', SERVER]), n1.execArgv([process.execPath, '-e', SERVER])].map(
  started,
)
t.teardown(() => {
  named.kill()
  for (const server of servers) server.stdin.end()
})

async function pointAt(address: string): Promise<void> {
  const lines = [
    `server ${lab.clientAddress}`,
    'zone example.com',
    'del real.example.com A',
    `add real.example.com 1 A ${address}`,
    'send',
  ]
  writeFileSync(file('update'), `${lines.join('\n')}\n`)
  const update = async () => (await n1.exec([...bind('bin/nsupdate'), file('update')])).code === 0
  await cluster.waitFor('BIND takes the update', update, WAIT_MS)
}

await pointAt(lab.clientAddress)
await swarmctl(`swarm update --label-add io.swarmctl.http.image=${PROXY_IMAGE}`)
await swarmctl('network create -d overlay back')
const create = 'service create -d --no-resolve-image --label io.swarmctl.pull-policy=never'
await swarmctl(`${create} --name app --network back echo:1`)
const labels = `--label io.swarmctl.external=${HOST} --label io.swarmctl.http=http://db.test:5001`
await swarmctl(`${create} --name shop_db --network name=back,alias=db --replicas 0 ${labels} unused`)
const app = await cluster.waitFor('app runs', async () => (await insideOf(cluster, 'app'))[0], WAIT_MS)
const proxy = await cluster.waitFor(
  'the proxy runs',
  async () => (await insideOf(cluster, 'swarmctl_proxy'))[0],
  WAIT_MS,
)

/** Returns a function that runs a program of this machine with the container's network and resolv.conf. */
async function entering(containerId: string): Promise<(...argv: string[]) => Promise<string>> {
  const format = '{{.ResolvConfPath}} {{.NetworkSettings.SandboxKey}}'
  const [resolvConf, sandbox] = (await cluster.docker(n1, 'inspect', '-f', format, containerId)).trim().split(' ')
  const enter = `mount --bind ${resolvConf} /etc/resolv.conf && exec nsenter --net=${sandbox} "$@"`
  return async (...argv) => (await n1.exec(['unshare', '--mount', 'sh', '-c', enter, 'sh', ...argv])).stdout.trim()
}
const [inApp, inProxy] = [await entering(app.containerId), await entering(proxy.containerId)]
const CLIENTS: Readonly<Record<string, (host: string) => Promise<string>>> = {
  glibc: (host) => inApp(file('glibc'), host),
  'glibc over TCP': (host) => inApp('env', 'RES_OPTIONS=use-vc', file('glibc'), host),
  musl: (host) => inApp(file('musl'), host),
  Go: (host) =>
    inApp('env', '-i', 'GODEBUG=netdns=go', RCLONE, 'copyurl', '--stdout', '--retries=1', `http://${host}:5001/`),
}
const leadsTo = (address: string): Promise<unknown> =>
  cluster.waitFor(`db is ${address}`, async () => (await inApp(file('glibc'), 'db')) === address, WAIT_MS)

const { ID } = await cluster.api<{ ID: string }>(n1, 'GET', '/services/shop_db')
const backend = (port: number): string => `${externalBackend(ID, port)}${BACKEND_SUFFIX}.`

t.test('all names follow the outside, for all clients, and the proxy can connect', OPTIONS, async (t) => {
  for (const address of [lab.clientAddress, n1.address]) {
    await pointAt(address)
    await leadsTo(address)
    for (const [client, resolve] of Object.entries(CLIENTS))
      for (const host of ['db', 'shop_db', 'db.back', 'tasks.db'])
        t.equal(await resolve(host), address, `${client}: ${host}`)
    t.equal(await CLIENTS.Go!(HOST), address)
    t.equal(await inProxy('curl', '-sm20', '--noproxy', '*', `http://${backend(5001)}:5001/`), address)
  }
  t.equal(await inProxy(file('glibc'), backend(80)), '', "a node's address with the proxy's port")
})

t.test('a later network closes its subnet to the proxy, and status says so until it is gone', OPTIONS, async (t) => {
  await pointAt('10.77.0.5')
  for (const driver of ['overlay', 'bridge']) {
    await cluster.waitFor(
      'it is open',
      async () => (await inProxy(file('glibc'), backend(5001))) === '10.77.0.5',
      WAIT_MS,
    )
    await cluster.docker(n1, ...`network create -d ${driver} --subnet 10.77.0.0/24 later`.split(' '))
    const cause = '10.77.0.5 is in 10.77.0.0/24, the subnet of the network later'
    const isListed = async (): Promise<boolean> =>
      (await n1.swarmctl(['status'])).stdout.replace(/\s+/g, ' ').includes(cause)
    await cluster.waitFor('status names the cause', isListed, WAIT_MS)
    t.match((await n1.swarmctl(['why', 'shop_db'])).stdout.replace(/\s+/g, ' '), cause, driver)
    t.equal(await inProxy(file('glibc'), backend(5001)), '')
    await cluster.docker(n1, 'network', 'rm', 'later')
    await cluster.waitFor('the problem ends', async () => !(await isListed()), WAIT_MS)
  }
})

t.test('the names hold without swarmd, also after a restart of swarmd-net', OPTIONS, async (t) => {
  await n1.stopSwarmd()
  await pointAt('192.0.2.8')
  await leadsTo('192.0.2.8')
  const client = join(import.meta.dirname, '../../../src/overlay/control/control-client.js')
  const printPid = `import('${client}').then(async ({ callControl }) =>
    console.log((await callControl('/run/swarmd/net/control.sock', 'Version', {})).pid))`
  const server = (await n1.exec([process.execPath, '-e', printPid])).stdout.trim()
  t.equal((await n1.exec(['kill', '-9', server])).code, 0)
  await pointAt('192.0.2.9')
  await leadsTo('192.0.2.9')
  await n1.startSwarmd()
  t.equal(await CLIENTS.musl!('db'), '192.0.2.9')
})
