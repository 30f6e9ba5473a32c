/**
 * A name server outside the cluster: `node name-server.js LISTEN ADDRESS` answers A questions for names below `.test` with ADDRESS over
 * UDP and TCP. Of other records it has only those that describe a zone: SOA, NS, TXT and CAA.
 * Prints `ready` when it listens, and ends with its standard input.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'
import dnsPacket from 'dns-packet'

const PORT = 53
const NXDOMAIN = 3

const [listen = '', address = ''] = process.argv.slice(2)

const recordsOf = (name: string): dnsPacket.Answer[] => [
  { type: 'A', name, ttl: 1, data: address },
  { type: 'SOA', name, ttl: 1, data: { mname: 'ns.test', rname: 'owner.test' } },
  { type: 'NS', name, ttl: 1, data: 'ns.test' },
  { type: 'TXT', name, ttl: 1, data: 'upstream' },
  { type: 'CAA', name, ttl: 1, data: { tag: 'issue', value: 'ca.test' } },
]

function answer(message: Buffer): Buffer {
  const { id = 0, questions = [] } = dnsPacket.decode(message)
  const [question] = questions
  const known = question?.name.endsWith('.test') === true
  return dnsPacket.encode({
    type: 'response',
    id,
    flags: dnsPacket.RECURSION_AVAILABLE | (known ? 0 : NXDOMAIN),
    questions,
    answers: known ? recordsOf(question.name).filter(({ type }) => type === question.type) : [],
  })
}

const udp = createSocket('udp4')
udp.on('message', (message, from) => udp.send(answer(message), from.port, from.address))
udp.bind(PORT, listen)
const tcp = createServer((socket) => {
  socket.on('error', () => {})
  socket.on('data', (data) => {
    const reply = answer(data.subarray(2))
    socket.write(Buffer.concat([Buffer.of(reply.length >> 8, reply.length & 255), reply]))
  })
})
tcp.listen(PORT, listen)
await Promise.all([once(udp, 'listening'), once(tcp, 'listening')])
process.stdin.resume().on('end', () => process.exit())
process.stdout.write('ready\n')
