// The probe of the twin test. It runs in a container, with nothing but Node and busybox, and prints what a program sees there as one JSON
// object of texts. Its argument is a ProbeOrder.

import { execFileSync } from 'node:child_process'
import { promises as dns } from 'node:dns'
import { appendFileSync, readFileSync, statSync } from 'node:fs'
import { connect } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'

export interface ProbeOrder {
  /** By the name of the fact: a record type, `TTL`, `TCP` or `lookup` (the C library), and a name. */
  readonly questions: Readonly<Record<string, readonly [type: string, name: string]>>
  /** By the name of the fact. The host `gateway` is the container's default gateway. */
  readonly targets: Readonly<Record<string, readonly [host: string, port: number]>>
}

const RESOLVER = '127.0.0.11'
/** Only ends the wait for packets that are dropped. */
const SILENCE_MS = 5000

const order = JSON.parse(process.argv[2] ?? '') as ProbeOrder
const resolver = new dns.Resolver({ timeout: SILENCE_MS, tries: 1 })
resolver.setServers([RESOLVER])

const linesOf = (text: string): readonly string[] =>
  text
    .split('\n')
    .flatMap((line) => (line.trim() === '' || line.startsWith('#') ? [] : line.trim().replace(/\s+/g, ' ')))
const fileLines = (path: string): readonly string[] => linesOf(readFileSync(path, 'utf8'))

async function outcome(work: () => unknown): Promise<string> {
  try {
    const result = await work()
    const texts = [result ?? 'yes'].flat().map((one) => (typeof one === 'string' ? one : JSON.stringify(one)))
    return texts.join(', ')
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? String(error)
  }
}

function exchange(host: string, port: number, request: Buffer | undefined): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    const done = (answer?: Buffer) => {
      socket.destroy()
      resolve(answer)
    }
    const socket = connect({ host, port, timeout: SILENCE_MS }, () => (request ? socket.write(request) : done()))
    socket.on('data', done).on('error', reject)
    socket.on('timeout', () => socket.destroy(Object.assign(new Error(), { code: 'ETIMEDOUT' })))
  })
}

async function askByTcp(name: string): Promise<string> {
  const labels = name.split('.').map((label) => Buffer.concat([Buffer.of(label.length), Buffer.from(label)]))
  const query = Buffer.concat([
    Buffer.from('000101000001000000000000', 'hex'),
    ...labels,
    Buffer.from('0000010001', 'hex'),
  ])
  const answer = await exchange(RESOLVER, 53, Buffer.concat([Buffer.of(0, query.length), query]))
  return answer?.readUInt16BE(8) ? answer.subarray(-4).join('.') : 'no address'
}

async function ask(type: string, name: string): Promise<unknown> {
  if (type === 'TCP') return askByTcp(name)
  if (type === 'TTL') return (await resolver.resolve4(name, { ttl: true }))[0]?.ttl
  if (type === 'lookup') return (await dns.lookup(name, { all: true })).map(({ address }) => address)
  if (type === 'ANY') return (await resolver.resolveAny(name)).map((record) => record.type).join(' ')
  return resolver.resolve(name, type)
}

const routes = linesOf(execFileSync('ip', ['route'], { encoding: 'utf8' }))
const gateway = routes.map((route) => /^default via (\S+)/.exec(route)?.[1]).find(Boolean)
const links = Object.entries(networkInterfaces()).filter(([name]) => name !== 'lo')
const mounts = fileLines('/proc/mounts').map((line) => line.split(' '))
const facts: Record<string, () => unknown> = {
  'resolv.conf': () => fileLines('/etc/resolv.conf').toSorted(),
  hosts: () => fileLines('/etc/hosts').filter((line) => !/localhost|ip6-/.test(line)),
  'hosts of loopback': () => fileLines('/etc/hosts').filter((line) => line.includes('localhost')),
  hostname: () => fileLines('/etc/hostname'),
  'own name': () => ask('lookup', hostname()),
  'link names': () => links.map(([name]) => name),
  'link addresses': () =>
    links.flatMap(([, all = []]) => all.flatMap(({ family, address }) => (family === 'IPv4' ? address : []))),
  eth0: () => networkInterfaces().eth0?.[0]?.address ?? 'absent',
  'MTU of eth0': () => fileLines('/sys/class/net/eth0/mtu'),
  routes: () => routes.map((route) => route.replace(/ dev .*/, '')),
  route_localnet: () => fileLines('/proc/sys/net/ipv4/conf/all/route_localnet'),
}
for (const [, point = '', type, options = ''] of mounts) {
  if (/^\/(etc|run)\//.test(point))
    facts[`mount ${point}`] = () => `${type === 'tmpfs' ? 'memory' : 'disk'} ${options.slice(0, 2)}`
}
for (const path of ['/etc/hosts', '/etc/resolv.conf', '/etc/hostname']) {
  facts[`owner of ${path}`] = () => `${statSync(path).uid} ${statSync(path).mode.toString(8)}`
  facts[`writing ${path}`] = () => appendFileSync(path, '')
}
for (const [fact, [type, name]] of Object.entries(order.questions)) facts[fact] = () => ask(type, name)
for (const [fact, [host, port]] of Object.entries(order.targets)) {
  facts[fact] = () =>
    host === 'gateway' && !gateway
      ? 'no gateway'
      : exchange(host === 'gateway' ? (gateway ?? '') : host, port, undefined)
}
const seen = await Promise.all(Object.entries(facts).map(async ([fact, work]) => [fact, await outcome(work)]))
process.stdout.write(JSON.stringify(Object.fromEntries(seen)), () => process.exit())
