/**
 * Answers each request at once and stores nothing. No API on Node's HTTP server can be faster.
 *   node empty-server.js SOCKET
 */
import { createServer } from 'node:http'

const server = createServer((request, response) => {
  request.resume().on('end', () => response.writeHead(201, { 'Content-Length': 2 }).end('{}'))
})
server.listen(process.argv[2], () => process.send?.('listening'))
process.on('disconnect', () => process.exit())
