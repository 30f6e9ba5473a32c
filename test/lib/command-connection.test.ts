// An HTTP agent on connections whose other end is a real program.

import { once } from 'node:events'
import { Agent, get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { CommandConnection } from '../../src/lib/net/command-connection.ts'

/** Greets, answers one request, and ends at the next line after it. */
const SCRIPT = `printf 'Welcome\\nno newline'
until [ "$line" = "$(printf '\\r')" ]; do read -r line; done
printf 'HTTP/1.1 200 OK\\r\\nContent-Length: 2\\r\\n\\r\\nok'
read -r line`

t.test('a greeting is left out, and a program that has ended while idle gets no further request', async (t) => {
  const opened: CommandConnection[] = []
  const agent = new Agent({ keepAlive: true })
  agent.createConnection = () => {
    opened.push(new CommandConnection('sh', ['-c', SCRIPT], 'look'))
    return opened.at(-1)
  }
  t.teardown(() => agent.destroy())
  // An idle connection does not keep the process alive.
  const alive = setInterval(() => {}, 1_000)
  t.teardown(() => clearInterval(alive))
  const ask = async (): Promise<string> => {
    const [response] = await once(get({ agent, host: 'localhost' }), 'response')
    return text(response as IncomingMessage)
  }
  const [first] = await Promise.all([ask(), once(agent, 'free')])
  t.equal(first, 'ok')
  opened[0]!.write('\n')
  await Promise.race([once(opened[0]!, 'end'), once(opened[0]!, 'close')])
  t.ok(opened[0]!.destroyed)
  if (opened[0]!.destroyed) t.equal(await ask(), 'ok')
})
