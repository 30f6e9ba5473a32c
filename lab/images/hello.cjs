// The program of the images hello:*. It answers every HTTP request and every UDP datagram with its own name and version
// and the client's address. Environment variables: PORT, VERSION, UNHEALTHY=1 to fail the health check, and
// IDLE_MS, after which an idle connection is closed (0: never).
const { createSocket } = require('node:dgram')
const { createServer } = require('node:http')
const { hostname } = require('node:os')

const version = process.env.VERSION || 'unknown'
const healthy = process.env.UNHEALTHY !== '1'
const port = Number(process.env.PORT || 8080)

function answer(address, clientPort) {
  const client = (address || '').replace(/^::ffff:/, '')
  return `hello version=${version} hostname=${hostname()} pid=${process.pid} client=${client} port=${clientPort}\n`
}

const server = createServer((request, response) => {
  if (request.url === '/healthz') {
    response.writeHead(healthy ? 200 : 500, { 'content-type': 'text/plain' }).end(healthy ? 'ok\n' : 'unhealthy\n')
    return
  }
  const { remoteAddress, remotePort } = request.socket
  response.writeHead(200, { 'content-type': 'text/plain' }).end(answer(remoteAddress, remotePort))
})
server.keepAliveTimeout = Number(process.env.IDLE_MS || 5000)

const datagrams = createSocket('udp6')
datagrams.on('message', (_, { address, port: clientPort }) => {
  datagrams.send(answer(address, clientPort), clientPort, address)
})
// on a host without IPv6, the program serves only HTTP
datagrams.on('error', () => datagrams.close())
datagrams.bind(port)

for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => process.exit(0))
server.listen(port)
