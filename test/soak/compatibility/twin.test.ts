// The same containers on Docker's Swarm and on ours, on the same hosts: all that they see, and all that the API says about them, is equal or
// a documented difference. ENGINES names the engines of the two hosts: `machine` is the installed one, the others are Debian's. RECORD=1
// stores Docker's answers on the first host, for the short form in e2e/overlay-dns.

import t from 'tap'
import type { Target } from '../../../lab/lab-host.ts'
import { clientAddress } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { DIFFERENCES, differingLines, explains, unexplained } from '../../twin/differences.ts'
import { type Facts, observe, SUBJECTS, type SubjectName, UPSTREAM } from '../../twin/observe.ts'
import { writeRecording } from '../../twin/recording.ts'

const name = 'e2etwin'
t.setTimeout(1_800_000)
const releases = (process.env.ENGINES ?? 'machine,sid').split(',')
const engines = Object.fromEntries(
  releases.flatMap((one, at) => (one === 'machine' ? [] : [[`n${at + 1}`, one] as const])),
)
const config = { dns: [clientAddress(name)], 'dns-search': [UPSTREAM.search], 'dns-opts': [UPSTREAM.option] }
const lab = await namedLab(t, name, { managers: 1, workers: 1, engines, engineConfigs: { n1: config, n2: config } })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]

/** The facts on each host. */
async function observeOn(to: Target): Promise<readonly Facts[]> {
  const cluster = await Cluster.form(lab, to)
  const subjects = Object.keys(SUBJECTS) as SubjectName[]
  const facts = [
    await observe({ cluster, here: n1, there: n2 }, subjects),
    await observe({ cluster, here: n2, there: n1 }, subjects),
  ]
  if (to === 'engine' && process.env.RECORD) {
    const { ApiVersion } = await cluster.api<{ ApiVersion: string }>(n1, 'GET', '/version')
    writeRecording({ apiVersion: ApiVersion, facts: facts[0] ?? {} })
  }
  for (const host of [n2, n1]) await cluster.docker(host, 'swarm', 'leave', '--force')
  return facts
}

const ours = await observeOn('swarmd')
for (const host of lab.hosts) await host.stopSwarmd()
const dockers = await observeOn('engine')
const lines = dockers.map((facts, at) => differingLines(facts, ours[at] ?? {}))

for (const [at, release] of releases.entries()) {
  t.test(`each difference on the engine "${release}" is documented`, async (t) => {
    t.comment(`${Object.keys(dockers[at] ?? {}).length} facts, ${lines[at]?.length} differ`)
    t.same(unexplained(lines[at] ?? []), [])
  })
}

t.test('each documented difference still exists', async (t) => {
  for (const difference of DIFFERENCES) {
    const count = lines.flat().filter((line) => explains(difference, line)).length
    t.ok(count > 0, `${difference.title}: ${count} facts`)
  }
})
