// Three real managers with Raft and their API servers in one process. Messages go through memory, forwarded requests through unix sockets.

import { type ClientRequest, createServer, type RequestOptions, request } from 'node:http'
import { join } from 'node:path'
import type { ManagerAddress } from '../../src/api/networks/manager-address.ts'
import type { ClusterState } from '../../src/daemon/api/node-state.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom, SystemRandom } from '../../src/lib/random.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { Manager } from '../../src/manager/manager.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { RaftStorage } from '../../src/raft/raft-storage.ts'
import { RecordCodec } from '../../src/raft/record-codec.ts'
import type { RaftTransport, TransportHandlers } from '../../src/raft/transport.ts'
import { SimulatedDisk } from '../sim/world/disk.ts'
import { type StandInEngine, standInEngine } from './api-client.ts'
import { ApiCluster } from './api-cluster.ts'
import { listen, socketFolder, type Teardown } from './listen.ts'
import { aNode } from './objects.ts'
import { serveApi } from './served-api.ts'

const clock = new SystemClock()

export async function eventually(isTrue: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await isTrue())) await sleep(clock, 10)
}

export class Member extends ApiCluster {
  readonly manager: Manager
  readonly raftId: string
  socket = ''
  readonly auditFile: string
  /** Raft's messages do not reach this member. */
  isDeaf = false
  #handlers: TransportHandlers | undefined
  #stop: (() => Promise<void>) | undefined
  #controlSocket = ''
  readonly #group: readonly Member[]
  readonly #disk = new SimulatedDisk({
    clock,
    random: new SeededRandom(1),
    faults: { syncMs: [0, 0], writeMs: [0, 0] },
  })

  constructor(nodeId: string, folder: string, group: readonly Member[]) {
    super()
    this.#group = group
    this.raftId = `${nodeId}-1`
    this.auditFile = join(folder, nodeId, 'audit.log')
    const keys = { current: { id: 'k1', key: new Uint8Array(32) } }
    const random = new SystemRandom()
    const storage = new RaftStorage({ records: this.#disk.attach(), codec: new RecordCodec({ keys, random }), clock })
    const own = { nodeId, raftId: this.raftId, address: `${nodeId}:2377` }
    this.manager = new Manager({ ...own, storage, transport: this.#transport(), clock, random, log: silentLog })
    this.store = this.manager.store
  }

  override state(): ClusterState {
    const { manager } = this
    return {
      kind: 'manager',
      nodeId: manager.nodeId,
      nodeAddress: '127.0.0.1',
      isLeader: manager.isLeader,
      leader: manager.leader(),
      view: manager.store,
      proposer: manager.userProposer,
      subscribe: (listener) => manager.store.subscribe(listener),
      reachability: (id) => manager.reachability(id),
    }
  }

  override async readIndex(): Promise<void> {
    await this.manager.raft.readIndex()
  }

  override requestLeader(leader: ManagerAddress, options: RequestOptions): ClientRequest {
    const member = this.#group.find(({ manager }) => manager.nodeId === leader.nodeId)!
    return request({ ...options, socketPath: member.#controlSocket, agent: false })
  }

  async start(t: Teardown, enginePath: string): Promise<void> {
    const abort = new AbortController()
    const ended = this.manager.run({ signal: abort.signal })
    const { auditFile } = this
    const { server, socket } = await serveApi(t, { cluster: this, enginePath, auditFile, random: new SystemRandom() })
    this.socket = socket
    const control = createServer((incoming, response) => server.handleForwarded(incoming, response))
    this.#controlSocket = await listen(t, control)
    this.#stop = async () => {
      this.isDeaf = true
      control.close().closeAllConnections()
      await server.close()
      abort.abort()
      await ended
    }
  }

  /** The others learn at once that this member is gone. */
  async stop(): Promise<void> {
    const stop = this.#stop
    this.#stop = undefined
    await stop?.()
    for (const other of this.#group) if (stop) other.#handlers?.onConnectionLost(this.raftId, true)
  }

  #transport(): RaftTransport {
    const peer = (raftId: string): TransportHandlers | undefined => {
      const member = this.#group.find((each) => each.raftId === raftId)
      return member && !member.isDeaf ? member.#handlers : undefined
    }
    return {
      start: (handlers) => {
        this.#handlers = handlers
      },
      setMembers: () => {},
      send: (to, messages) => void clock.setTimer(0, () => peer(to)?.onMessages(this.raftId, messages)),
      sendSnapshot: async (message, chunks) => await peer(message.to)?.onSnapshot(message, chunks),
      close: () => {
        this.#handlers = undefined
      },
    }
  }
}

/** The first member leads. */
export async function threeManagers(
  t: Teardown,
): Promise<{ readonly members: readonly [Member, Member, Member]; readonly engine: StandInEngine }> {
  const folder = socketFolder(t)
  const engine = await standInEngine(join(folder, 'engine.sock'))
  const group: Member[] = []
  const members = [
    new Member('m1', folder, group),
    new Member('m2', folder, group),
    new Member('m3', folder, group),
  ] as const
  group.push(...members)
  t.teardown(() => engine.close())
  const places = group.map(({ manager: { nodeId }, raftId }) => ({
    nodeId,
    raftId,
    address: `${nodeId}:2377`,
    featureLevel: OWN_FEATURE_LEVEL,
  }))
  const nodes = places.map(({ nodeId, ...manager }, at) =>
    aNode(nodeId, {
      role: 'manager',
      spec: { Role: 'manager', Availability: 'active' },
      number: at + 1,
      manager: at === 0 ? manager : undefined,
    }),
  )
  const [{ manager: first, raftId }] = members
  first.store.restore(0, [(await ApiCluster.inSwarm()).store.cluster()!, ...nodes])
  await first.raft.bootstrap({ id: raftId, address: 'm1:2377' })
  for (const member of group) await member.start(t, engine.path)
  t.teardown(() => Promise.all(group.map((member) => member.stop())))
  await eventually(() => first.isLeader)
  for (const place of places.slice(1)) await first.members.add(place)
  return { members, engine }
}
