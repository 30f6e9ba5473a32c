// Whether a container of a copy is closed, before, while and after it has records.

import t from 'tap'
import type { DataPlaneRecord, OverlayEndpoint } from '../../src/api/networks/data-plane.ts'
import { closureOf } from '../../src/overlay/records/copy-closure.ts'
import { DesiredStore, type LocalAttachment } from '../../src/overlay/records/desired-state.ts'

const self = { nodeId: 'n1', number: 1, address: '192.0.2.1', dataPathPort: 4789 }
const local = { copyTaskId: 'task' } as LocalAttachment

/** Whether the container is closed after each of these states; undefined stands for no record. */
function closedAfter(...states: readonly (boolean | undefined)[]): readonly boolean[] {
  const store = new DesiredStore()
  return states.map((closed, revision) => {
    const endpoint = { taskId: 'task', networkId: 'net', nodeNumber: 1, closed } as OverlayEndpoint
    const set: readonly DataPlaneRecord[] = closed === undefined ? [] : [{ kind: 'end-point', endpoint }]
    store.apply({ self, revision, complete: true, set, removed: [] })
    return closureOf(local, () => [...store.state.endpoints.values()], store.state) !== undefined
  })
}

t.test('it is closed before its first record, and stays as it was after its last one', async (t) => {
  t.same(closedAfter(undefined, false, undefined), [true, false, false])
  t.same(closedAfter(true, undefined), [true, true])
  t.same(closedAfter(false, undefined, true, undefined), [false, false, true, true])
})
