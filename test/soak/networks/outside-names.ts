// A name server outside the cluster.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Test } from 'tap'

export const OUTSIDE_ANSWER = '192.0.2.7'

/** Answers every query with OUTSIDE_ANSWER, until its input ends. */
const NAME_SERVER = `const socket = require('dgram').createSocket('udp4', (query, { port, address }) => {
    const answer = Buffer.concat([query, Buffer.from('c00c00010001000000000004c0000207', 'hex')])
    answer.write('818000010001', 2, 'hex')
    socket.send(answer, port, address)
  })
  socket.bind(53, process.argv[1], () => console.log('ready'))
  process.stdin.on('end', process.exit).resume()`

/** Runs NAME_SERVER until the test ends. @param on makes the command that runs it on a machine */
export async function serveNames(t: Test, address: string, on: (argv: string[]) => readonly string[]): Promise<void> {
  const [program = '', ...args] = on([process.execPath, '-e', NAME_SERVER, address])
  const server = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  t.teardown(async () => {
    server.stdin.end()
    await once(server, 'exit')
  })
  await once(server.stdout, 'data')
}
