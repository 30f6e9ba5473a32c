// What `volume restore` says when no replica will get the restored data.

import t from 'tap'
import { unusedNote } from '../../src/cli/commands/volume/archives.ts'

const on = (Node: string, ...Slots: string[]) =>
  ({ Node, NodeID: `id-${Node}`, Name: 'data', Slots, State: 'in use' }) as const

t.test('a restore beside the volume of the only replica names the command that switches', async (t) => {
  const volumes = [on('n1', 'db.1'), on('n2')]
  t.match(unusedNote('n2/data', volumes), /^db.1 stays on n1\/data: `swarmctl volume use n2\/data`/)
  t.match(unusedNote('id-n2/data', volumes), /volume use id-n2\/data/)
  t.equal(unusedNote('n1/data', volumes), '')
})

t.test('with several replicas, `volume use` would be refused, and is not advised', async (t) => {
  const note = unusedNote('n3/data', [on('n1', 'db.1'), on('n2', 'db.2'), on('n3')])
  t.match(note, /^no replica uses n3\/data/)
  t.notMatch(note, /volume use/)
})
