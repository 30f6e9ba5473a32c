// Which sites a proxy gets after a boot, and how long their keys stay on the node's disk.

import t from 'tap'
import { DEFAULT_PROXY_SETTINGS } from '../../src/api/http/proxy-settings.ts'
import type { Site, SitesMessage } from '../../src/api/http/site.ts'
import type { Task } from '../../src/api/objects.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Probe } from '../../src/worker/proxy/probe.ts'
import { ProxyKeeper } from '../../src/worker/proxy/proxy-keeper.ts'
import { StoredSites } from '../../src/worker/proxy/stored-sites.ts'
import { SealedStore } from '../../src/worker/storage/sealed-store.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { MemorySealedFiles } from './memory-sealed-files.ts'
import { makeTask } from './task-factory.ts'

const LIMIT_MS = 120_000
const PROXY: Task = { ...makeTask({ id: 'proxy' }), httpRole: 'proxy' }

const sites = (host: string, over: Partial<SitesMessage> = {}): SitesMessage => ({
  kind: 'sites',
  complete: true,
  more: false,
  set: [{ host, routes: [], certificate: undefined, passesChallenges: false }],
  removed: [],
  thumbprint: '',
  settings: DEFAULT_PROXY_SETTINGS,
  ...over,
})

/** Starts a worker's proxy keeper on the files of the one before. */
async function start(sealedFiles: MemorySealedFiles, hasLeader: boolean) {
  const clock = new VirtualClock()
  const store = new SealedStore({ sealedFiles, nodeId: 'node1', clock, random: new SeededRandom(1), log: silentLog })
  await store.open()
  const node = { tasks: [PROXY], served: '' }
  const access = () => ({
    apply: async (all: readonly Site[]) => {
      node.served = all.flatMap(({ host }) => (host.endsWith('.test') ? host : [])).join()
      return undefined
    },
    probe: async ({ status }: Probe) => status,
    version: async () => ({}),
  })
  const stored = new StoredSites({
    store,
    tasks: () => node.tasks,
    isLeftOut: ({ serviceId }) => serviceId === 'left-out',
    hasLeader: () => hasLeader,
  })
  const keeper = new ProxyKeeper({ running: () => ['proxy'], access, stored, onReport() {}, clock, log: silentLog })
  const { signal } = new AbortController()
  void keeper.run(signal)
  const settle = () => clock.advance(100)
  return { node, keeper, store, settle, started: () => clock.wait(keeper.configured('proxy', signal), LIMIT_MS) }
}

async function filesAfter(...messages: readonly SitesMessage[]): Promise<MemorySealedFiles> {
  const files = new MemorySealedFiles()
  const { keeper, store, settle } = await start(files, true)
  store.turn(true)
  for (const message of messages) {
    keeper.accept(message)
    await settle()
  }
  return files
}

t.test("a proxy without a leader gets the sites of the last whole change, and later the leader's", async (t) => {
  const files = await filesAfter(sites('a.test'), sites('b.test', { complete: false }), sites('c.test', { more: true }))
  const { node, keeper, settle, started } = await start(files, false)
  await started()
  t.equal(node.served, 'a.test,b.test')
  keeper.accept(sites('d.test'))
  await settle()
  t.equal(node.served, 'd.test')
})

t.test(
  'stored sites, which may be old, reach neither a running proxy nor one that starts under a leader',
  async (t) => {
    const files = await filesAfter(sites('a.test'))
    const alone = await start(files, false)
    await alone.settle()
    t.equal(alone.node.served, '')
    await t.rejects((await start(files, true)).started(), { message: 'no manager has sent the routes' })
  },
)

t.test('the sites leave the disk when the node has no proxy to resume', async (t) => {
  const leftOut = { ...PROXY, serviceId: 'left-out' }
  for (const task of [makeTask({ id: 'web' }), { ...PROXY, desiredState: 'shutdown' } as const, leftOut]) {
    const files = await filesAfter(sites('a.test'))
    const { node, keeper, settle } = await start(files, true)
    await settle()
    t.same([...files.files.keys()], ['key', 'sites.sealed'])
    node.tasks = [task]
    keeper.poke()
    await settle()
    t.same([...files.files.keys()], ['key'])
  }
})
