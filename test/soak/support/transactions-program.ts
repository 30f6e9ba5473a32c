// Inserts numbered rows into PostgreSQL through the published port of any node, and prints each acknowledged one with its time. Ends when
// its input does, or after an hour.
//   transactions-program.js ADDRESS...

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { projectRoot } from '../../../lab/layout.ts'

interface Client {
  query(text: string): Promise<unknown>
  close(): void
}

const { Postgres } = (await import(join(projectRoot, 'compose-examples/voting-app/src/postgres.mjs'))) as {
  Postgres: new (options: { host: string }) => Client
}
const clients = process.argv.slice(2).map((host) => new Postgres({ host }))
process.stdin.on('end', () => process.exit()).resume()
for (let id = 1; process.uptime() < 3_600; id++) {
  const client = clients[0]!
  const inserted = client.query(`insert into rows values (${id}, repeat(md5('${id}'), 30))`).then(
    () => true,
    () => false,
  )
  if (await Promise.race([inserted, delay(3_000, false)])) console.log(id, Date.now())
  else {
    client.close()
    clients.push(clients.shift()!)
  }
  await delay(20)
}
process.exit()
