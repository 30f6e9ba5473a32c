/**
 * The least that a replicated write takes on Node.js. The leader parses the body of a request, sends it to its followers over TLS
 * WebSockets, and answers when two of the three have synced it. Nothing is validated, encrypted for the disk, stored or watched.
 *   node node-alone-program.js [FOLLOWER...]    in a folder with tls.pem; with addresses it leads, on api.sock
 */
import { once } from 'node:events'
import { constants, openSync, readFileSync, write } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import WebSocket, { WebSocketServer } from 'ws'

const PORT = 2377
const QUORUM = 2

const pem = readFileSync('tls.pem')
const log = openSync('log', constants.O_CREAT | constants.O_WRONLY | constants.O_APPEND | constants.O_DSYNC)

function append(entry: Buffer): Promise<void> {
  return new Promise((resolve, reject) => write(log, entry, (error) => (error ? reject(error) : resolve())))
}

/** Group commit: the items that arrive during a call of `commit` share the next one. */
function grouped<T>(commit: (items: readonly T[]) => Promise<void>): (item: T) => void {
  const waiting: T[] = []
  let isBusy = false
  const work = async (): Promise<void> => {
    while (waiting.length > 0) await commit(waiting.splice(0))
    isBusy = false
  }
  return (item) => {
    waiting.push(item)
    if (!isBusy) setImmediate(() => void work())
    isBusy = true
  }
}

async function follow(): Promise<void> {
  const server = createTlsServer({ cert: pem, key: pem })
  new WebSocketServer({ server }).on('connection', (leader) => {
    let synced = 0
    const store = grouped<Buffer>(async (entries) => {
      await append(Buffer.concat(entries))
      synced += entries.length
      leader.send(String(synced))
    })
    leader.on('message', store)
  })
  await once(server.listen(PORT), 'listening')
}

async function lead(addresses: readonly string[]): Promise<void> {
  const trust = { ca: pem, servername: 'alone' }
  const followers = addresses.map((address) => new WebSocket(`wss://${address}:${PORT}`, trust))
  await Promise.all(followers.map((follower) => once(follower, 'open')))
  let newest = { index: 0, copies: 0, commit: (): void => {} }
  const synced = (index: number): void => {
    if (index === newest.index && ++newest.copies === QUORUM) newest.commit()
  }
  for (const follower of followers) follower.on('message', (index: Buffer) => synced(Number(index.toString())))
  const propose = grouped<{ readonly spec: unknown; readonly response: ServerResponse }>(async (writes) => {
    const entry = Buffer.from(JSON.stringify(writes.map(({ spec }) => spec)))
    const index = newest.index + 1
    await new Promise<void>((commit) => {
      newest = { index, copies: 0, commit }
      for (const follower of followers) follower.send(entry)
      void append(entry).then(() => synced(index))
    })
    for (const { response } of writes) response.writeHead(201, { 'Content-Length': 2 }).end('{}')
  })
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => propose({ spec: JSON.parse(Buffer.concat(chunks).toString()), response }))
  })
  await once(server.listen('api.sock'), 'listening')
}

const addresses = process.argv.slice(2)
await (addresses.length > 0 ? lead(addresses) : follow())
process.stdout.write('ready\n')
