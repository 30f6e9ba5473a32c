// When the data plane compares the kernel with the desired state.

import t from 'tap'
import { type AuditFacts, isAuditDue } from '../../src/overlay/kernel/audit-due.ts'

function dueAfterS(facts: Partial<AuditFacts>): number {
  let elapsedMs = 0
  while (!isAuditDue({ elapsedMs, auditsSinceChange: 9, isInDoubt: false, hasHostChanged: false, ...facts }))
    elapsedMs += 1000
  return elapsedMs / 1000
}

t.test('two audits follow a change within two minutes, and then one comes every five', async (t) => {
  t.same(
    [0, 1, 2].map((auditsSinceChange) => dueAfterS({ auditsSinceChange })),
    [60, 60, 300],
  )
})

t.test('a change of the host brings an audit at once, and doubt brings one every 15 s', async (t) => {
  t.equal(dueAfterS({ hasHostChanged: true }), 0)
  t.equal(dueAfterS({ isInDoubt: true }), 15)
  t.equal(dueAfterS({ isInDoubt: true, hasHostChanged: true }), 15)
})
