// Stands before the ACME server on the lab's client, and fails as the file `mode` in the given folder says. Writes
// the time and path of each request to the file `requests`.

import { appendFileSync, readFileSync } from 'node:fs'
import { createServer, request } from 'node:https'
import { join } from 'node:path'

const [folder = '', port, serverPort] = process.argv.slice(2)
const read = (name: string): string => readFileSync(join(folder, name), 'utf8')

createServer({ cert: read('acme.pem'), key: read('acme.key') }, (asked, answer) => {
  const { method, url: path = '', headers } = asked
  const mode = read('mode')
  appendFileSync(join(folder, 'requests'), `${Date.now()} ${path}\n`)
  const problem = (status: number, type: string, more = {}) =>
    answer.writeHead(status, more).end(JSON.stringify({ type: `urn:ietf:params:acme:error:${type}`, detail: type }))
  if (mode === 'silent' || (mode === 'no-finalize' && path.startsWith('/finalize'))) return
  if (mode === 'down') asked.socket.destroy()
  else if (mode === 'limiting' && path === '/order-plz') problem(429, 'rateLimited', { 'retry-after': '20' })
  else if (mode === 'refusing' && path === '/order-plz') problem(400, 'rejectedIdentifier')
  else {
    const options = { host: '127.0.0.1', port: serverPort, method, path, headers, rejectUnauthorized: false }
    const sent = request(options, (got) => got.pipe(answer.writeHead(got.statusCode ?? 500, got.headers)))
    asked.pipe(sent.on('error', () => answer.destroy()))
  }
}).listen(Number(port))
