// The task and the client get through our proxy what they get through Traefik, except for the documented differences.
// test/soak/proxy/proxy-twin.test.ts records Traefik.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { DIFFERENCES, differingLines, explains } from '../proxy-twin/differences.ts'
import { observe, readRecording } from '../proxy-twin/observe.ts'
import { APPLICATION, SERVICES } from '../proxy-twin/services.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { realProxy } from '../support/real-proxy.ts'
import { quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(300_000)

soakTest('the proxy differs from Traefik only in the known ways', { timeout: 300_000 }, async (t) => {
  const { tasks, serve } = await realProxy(t)
  for (const name of Object.keys(SERVICES)) tasks.addresses.set(name, [APPLICATION.address])
  t.same(await serve(SERVICES), [], 'all labels are translated')
  const lines = differingLines(readRecording(), await observe())
  t.same(
    lines.filter((line) => !DIFFERENCES.some((difference) => explains(difference, line))),
    [],
    'unexplained',
  )
  const unused = DIFFERENCES.flatMap((difference) => difference.lines).filter(
    (one) => !lines.some((line) => one.test(line)),
  )
  t.same(unused, [], 'every known difference exists')
})

quickTest('docs/reference/traefik.md has the same differences, each with a reason', async (t) => {
  const [, table = ''] =
    /## Differences in requests and answers\n.*?\n\|---[^\n]*\n(.*?)\n(?:\n|$)/s.exec(
      readFileSync('docs/reference/traefik.md', 'utf8'),
    ) ?? []
  const rows = table.split('\n').map((line) => line.split('|').map((cell) => cell.trim()))
  t.same(
    rows.filter((cells) => cells[4]).map(([, title]) => title),
    DIFFERENCES.map(({ title }) => title),
  )
})
