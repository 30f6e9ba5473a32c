// A machine outside the cluster, as a program: an HTTPS server with WebSockets on port 8443, and a name server.
// Arguments: the address to listen on, and a file with the certificate and its key. Each line of input is the IPv4 address that all names
// resolve to from then on; the program repeats the line when it applies. It ends with its input.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { createInterface } from 'node:readline'
import type { TLSSocket } from 'node:tls'
import { WebSocketServer } from 'ws'

const [address = '', pemFile = ''] = process.argv.slice(2)
const pem = readFileSync(pemFile)
const resolved = { address }

const web = createServer({ cert: pem, key: pem }, ({ url, headers, socket }, response) =>
  response.end(JSON.stringify({ name: (socket as TLSSocket & { servername: string }).servername, url, headers })),
)
new WebSocketServer({ server: web }).on('connection', (socket) => {
  socket.on('error', () => {}).send('hello from outside', () => socket.terminate())
})

const names = createSocket('udp4', (query, client) => {
  const end = query.indexOf(0, 12) + 5
  const isA = query.readUInt16BE(end - 4) === 1
  const record = [Buffer.from('c00c00010001000000010004', 'hex'), Buffer.from(resolved.address.split('.').map(Number))]
  const answer = Buffer.concat([query.subarray(0, end), ...(isA ? record : [])])
  answer.write(`81800001000${Number(isA)}00000000`, 2, 'hex')
  names.send(answer, client.port, client.address)
})

await Promise.all([once(web.listen(8443, address), 'listening'), once(names.bind(53, address), 'listening')])
process.stdout.write('ready\n')
for await (const line of createInterface({ input: process.stdin })) {
  resolved.address = line
  process.stdout.write(`${line}\n`)
}
process.exit(0)
