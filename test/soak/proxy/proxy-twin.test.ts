// The real Traefik still does what test/e2e/proxy-twin.test.ts compares our proxy with. RECORD=1 stores what it does.

import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { differingLines } from '../../proxy-twin/differences.ts'
import { observe, readRecording, writeRecording } from '../../proxy-twin/observe.ts'
import { startTraefik } from '../../proxy-twin/traefik.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'

enterOwnNetwork()
t.setTimeout(300_000)
const program = fromConda('traefik')

t.test('Traefik does what is recorded', { skip: !program && 'needs Traefik', timeout: 300_000 }, async (t) => {
  t.teardown(await startTraefik(program!))
  const observed = await observe()
  if (process.env.RECORD) writeRecording(observed)
  t.same(differingLines(readRecording(), observed), [])
})
