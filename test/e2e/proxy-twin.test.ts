// The task and the client get through our proxy what they get through Traefik, except for the documented differences.
// test/soak/proxy/proxy-twin.test.ts records Traefik.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { DIFFERENCES, differingLines, explains, OLD_CADDY } from '../proxy-twin/differences.ts'
import { observe, readRecording } from '../proxy-twin/observe.ts'
import { APPLICATION, SERVICES } from '../proxy-twin/services.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { realProxy } from '../support/real-proxy.ts'
import { quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(300_000)

/** After this timeout the proxy asks for the body by itself, so on a busy machine "Expect refused" would get a 100. */
const withLongerTimeouts = (config: string): string => config.replace(/(?<="expect_continue_timeout":")[1-9]\w+/g, '1h')

soakTest('the proxy differs from Traefik only in the known ways', { timeout: 300_000 }, async (t) => {
  const { tasks, serve, isOld } = await realProxy(t, undefined, { edit: withLongerTimeouts })
  for (const name of Object.keys(SERVICES)) tasks.addresses.set(name, [APPLICATION.address])
  t.same(await serve(SERVICES), [], 'all labels are translated')
  const lines = differingLines(readRecording(), await observe())
  const known = isOld ? [...DIFFERENCES, OLD_CADDY] : DIFFERENCES
  t.same(
    lines.filter((line) => !known.some((difference) => explains(difference, line))),
    [],
    'unexplained',
  )
  const unused = DIFFERENCES.flatMap((difference) => difference.lines).filter(
    (one) => !lines.some((line) => one.test(line)),
  )
  if (!isOld) t.same(unused, [], 'every known difference exists')
})

quickTest('docs/reference/traefik.md has the same differences, each with a reason', async (t) => {
  const [, table = ''] =
    /## Differences in requests and answers\n.*?\n\|---[^\n]*\n(.*?)\n(?:\n|$)/s.exec(
      readFileSync('docs/reference/traefik.md', 'utf8'),
    ) ?? []
  const rows = table.split('\n').map((line) => line.split('|').map((cell) => cell.trim()))
  t.same(
    rows.filter((cells) => cells[4]).map(([, title]) => title),
    [...DIFFERENCES, OLD_CADDY].map(({ title }) => title),
  )
})
