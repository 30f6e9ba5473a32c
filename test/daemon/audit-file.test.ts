// The audit file on a real disk: no record is repeated or skipped, whatever happens to the process, the store or the file.

import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import type { AuditLine } from '../../src/api/cluster/audit.ts'
import type { Cluster } from '../../src/api/objects.ts'
import { AuditFile } from '../../src/daemon/api/audit/audit-file.ts'
import { silentLog } from '../../src/lib/log.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { creationOf } from '../../src/manager/audit/audited-proposer.ts'
import { Store } from '../../src/manager/store/store.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aCluster } from '../support/objects.ts'

class Node {
  readonly path: string
  store = new Store()
  file: AuditFile
  #wallMs = 0
  readonly #fullBytes: number

  constructor(t: Test, fullBytes = 1e6) {
    this.path = join(t.testdir(), 'audit', 'audit.log')
    this.#fullBytes = fullBytes
    this.store.restore(1, [aCluster()])
    this.file = this.restart()
  }

  /** As after a crash: the old process writes nothing more. */
  restart(store = this.store): AuditFile {
    this.store = store
    this.file = new AuditFile({
      path: this.path,
      fullBytes: this.#fullBytes,
      clock: new VirtualClock(),
      log: silentLog,
    })
    this.file.follow({ view: store, subscribe: (listener) => store.subscribe(listener) })
    return this.file
  }

  /** in one entry */
  commit(...ids: readonly string[]): void {
    this.#wallMs += 1000
    const json = JSON.stringify({ Time: formatTime(this.#wallMs) })
    this.store.apply(
      this.store.index + 1,
      this.#wallMs,
      ids.map((id) => [creationOf({ id, user: 'ci', topic: 'deploy', json })]),
    )
  }

  async ids(): Promise<string> {
    await this.file.flush()
    const paths = [4, 3, 2, 1]
      .map((age) => `${this.path}.${age}`)
      .concat(this.path)
      .filter(existsSync)
    const lines = paths.flatMap((path) => readFileSync(path, 'utf8').split('\n').slice(0, -1))
    return lines.map((line) => (JSON.parse(line) as AuditLine).ID).join(' ')
  }

  copy(cluster: Partial<Cluster> = {}): Store {
    const store = new Store()
    store.restore(this.store.index, [{ ...this.store.cluster()!, ...cluster }, ...this.store.list('audit')])
    return store
  }
}

t.test('a restart continues behind the last whole line, also within an entry', async (t) => {
  const node = new Node(t)
  node.commit('b', 'a')
  t.equal(await node.ids(), 'a b')
  t.equal(statSync(node.path).mode & 0o777, 0o600)
  node.commit('e', 'd', 'c')
  await node.ids()
  const text = readFileSync(node.path, 'utf8')
  rmSync(node.path)
  appendFileSync(node.path, text.slice(0, text.indexOf('"ID":"d"') + 9))
  node.commit('f')
  node.restart(node.copy())
  t.equal(await node.ids(), 'a b c d e f')
})

t.test('a manager that replays its log, or gets a snapshot, writes only what is new', async (t) => {
  const node = new Node(t)
  node.commit('a')
  const older = node.copy()
  node.commit('b')
  await node.ids()
  node.commit('z')
  node.commit('c')
  const newer = node.store
  node.restart(older)
  t.equal(await node.ids(), 'a b')
  older.restore(newer.index, [newer.cluster()!, ...newer.list('audit')])
  t.equal(await node.ids(), 'a b z c')
})

t.test('after a restore or in another cluster, indexes may be used again', async (t) => {
  const node = new Node(t)
  node.commit('a')
  const restored = node.copy({ history: { id: 'restored', nodeIds: [] } })
  node.commit('lost1')
  node.commit('lost2')
  await node.ids()
  node.restart(restored)
  node.commit('b')
  t.equal(await node.ids(), 'a lost1 lost2 b')
  node.restart(node.copy({ history: { id: 'forced', nodeIds: [] } }))
  t.equal(await node.ids(), 'a lost1 lost2 b')
  const other = new Store()
  other.restore(1, [aCluster({ id: 'other' })])
  node.restart(other)
  node.commit('c')
  t.equal(await node.ids(), 'a lost1 lost2 b c')
})

t.test('five files are kept, and a restart finds its place in a rotated one', async (t) => {
  const node = new Node(t, 1)
  for (const id of ['a', 'b', 'c', 'd', 'e', 'f']) {
    node.commit(id)
    await node.file.flush()
  }
  node.file.add({ id: 'own', user: 'ci', topic: 'exec', json: '{"Time":""}' })
  await node.file.flush()
  node.commit('g')
  node.restart()
  t.equal(await node.ids(), 'e f own g')
  t.same(readdirSync(dirname(node.path)), ['audit.log.1', 'audit.log.2', 'audit.log.3', 'audit.log.4'])
})

t.test('a disk that refuses writes stops nothing, and the file catches up afterwards', async (t) => {
  const node = new Node(t)
  node.commit('a')
  await node.ids()
  renameSync(node.path, `${node.path}.1`)
  mkdirSync(node.path)
  node.commit('b')
  node.file.add({ id: 'own', user: 'ci', topic: 'exec', json: '{"Time":""}' })
  await t.resolves(node.file.flush())
  node.commit('c')
  rmSync(node.path, { recursive: true })
  t.equal(await node.ids(), 'a b c own')
})

t.test('a record that is trimmed before the first write after a start still reaches the file', async (t) => {
  const node = new Node(t)
  node.commit('a', 'b')
  node.store.apply(node.store.index + 1, 0, [[{ kind: 'remove', objectKind: 'audit', id: 'a' }]])
  t.equal(await node.ids(), 'a b')
})
