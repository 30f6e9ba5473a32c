// Advice never begins with a command that loses data. The tests of problems and the cluster simulator check what they list in the same way.

import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { blockersText } from '../../src/api/volumes/retirement.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { choiceText } from '../../src/manager/volumes/advice/choice-texts.ts'
import { remediesFor } from '../../src/manager/volumes/advice/wait-texts.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { volumeBlockers } from '../../src/manager/volumes/removal/retirement.ts'
import { lossyBeginning } from '../support/lossy-advice.ts'
import { COPIED, DATA, record, spec, start } from './support/volume-cluster.ts'

const SOURCE = new URL('../../../src/', import.meta.url)
const TEXT = /'((?:[^'\\\n]|\\.)*)'|`((?:[^`\\]|\\.)*)`/g

/** How many texts of a file have a lossy command with no other step before it. A new one needs a reason here. */
const EXCUSED: Readonly<Record<string, number>> = {
  // Docker's words
  'daemon/api/cluster/swarm/retirement-routes.ts': 1,
  'manager/control/cluster/cluster.ts': 2,
  // shell scripts that remove their own temporary folders
  'cli/commands/cluster/package/install-package.ts': 1,
  'cli/commands/cluster/rolling/host-scripts.ts': 2,
  // a shell script that removes what the user has deleted in a watched folder
  'cli/commands/stack/watch/task-container.ts': 1,
  // names of flags
  'cli/commands/swarm/commands.ts': 1,
  'daemon/api/cluster/swarm/swarm-routes.ts': 1,
  // the last parts of advice that is put together, as the next test does
  'api/volumes/retirement.ts': 1,
  'daemon/lost-address-problems.ts': 1,
  'manager/control/volumes/volume-maintenance.ts': 1,
  'manager/membership/damage-advice.ts': 2,
  'manager/volumes/advice/choice-texts.ts': 2,
  'manager/volumes/removal/stack-data.ts': 1,
  'manager/volumes/advice/ways-back.ts': 2,
}

t.test('the check tells a lossy first step from a later one', async (t) => {
  t.equal(lossyBeginning('its node is down; `swarmctl volume rm --force n1/data` gives it up'), 'volume rm')
  t.ok(lossyBeginning('it is broken: run "swarmctl swarm leave --force", or start it'))
  t.ok(lossyBeginning('Remove the stack and deploy it again, or give the network another name.'))
  t.notOk(lossyBeginning('its node is down: start it; `swarmctl volume rm --force n1/data` gives it up'))
  t.notOk(lossyBeginning('`swarmctl volume use n1/data` goes on with it, `swarmctl volume rm n1/data` deletes it'))
})

t.test('no text in the source begins its advice with a loss', async (t) => {
  const files = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' }).filter((name) => /\.tsx?$/.test(name))
  const found = files.flatMap((name) => {
    const code = readFileSync(new URL(name, SOURCE), 'utf8')
      .replace(/^\s*(\/\/|\/\*\*|\* ).*/gm, '')
      .replace(/\b(examples|summary|help):\s*(`[^`]*`|'[^'\n]*')/g, '')
    const texts = [...code.matchAll(TEXT)].map(([, a, b = '']) =>
      (a ?? b)
        .replaceAll('\\`', '`')
        .replace(/\$\{PROGRAM\}/g, 'swarmctl')
        .replace(/\$\{SAVE\}/g, 'save it'),
    )
    const lossy = texts.filter(lossyBeginning)
    return lossy.length === (EXCUSED[name] ?? 0) ? [] : [{ name, lossy }]
  })
  t.same(found, [])
})

t.test('the remedies for a volume that is out of reach begin with one that keeps the data', async (t) => {
  for (const mount of [DATA, COPIED]) {
    const c = await start(spec([mount]))
    t.teardown(() => c.stop())
    const copies =
      mount === COPIED ? [{ nodeId: 'n2', generation: 1, takenAt: formatTime(c.clock.wallMs()), pauseMs: 1 }] : []
    await c.write([updated(record(c), { copies })])
    await c.takeDown('n1')
    const [volume, nowMs] = [record(c), c.clock.wallMs()]
    const missing = { ...volume, presence: 'missing' } as const
    const texts = [
      ...[volume, missing, { ...volume, nodeId: 'gone' }].map((one) => remediesFor(c.store, one, nowMs).join('; ')),
      ...['n1', 'n2'].map((id) => blockersText(volumeBlockers(c.store, id, nowMs))),
      ...[volume, { ...missing, copies: [] }].map((one) => choiceText(c.store, [one])),
    ]
    t.same(texts.filter(lossyBeginning), [])
    t.match(
      texts[0],
      mount === COPIED ? /--from-copy.*volume rm --force/ : /volume rm --force/,
      'the last resort is still named',
    )
  }
})
