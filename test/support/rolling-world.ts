// A model of a cluster and its machines for the loop of `cluster upgrade` and `cluster reboot`, on virtual time. It throws when a change
// begins that the cluster cannot afford. test/release-check/rolling.test.ts runs the same loop on real machines.

import assert from 'node:assert'
import type { RolloutKind } from '../../src/api/cluster/rollout.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import type { ClusterState } from '../../src/cli/commands/cluster/rolling/cluster-state.ts'
import type { HostState } from '../../src/cli/commands/cluster/rolling/next-step.ts'
import type { Hosts, Managers } from '../../src/cli/commands/cluster/rolling/rollout-run.ts'
import type { Random } from '../../src/lib/random.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

export interface Machine {
  readonly id: string
  readonly isManager: boolean
  state: 'up' | 'installing' | 'stopping' | 'off' | 'locked' | 'connecting'
  boots: number
  version: string
  /** the version that the managers know */
  reported: string
  fault?: 'never-returns' | 'never-connects' | 'bad-package' | undefined
}

interface Replica {
  nodeId: string
  runs: boolean
}

export class RollingWorld {
  readonly clock = new VirtualClock()
  readonly machines: Machine[]
  /** the machines in the order of their changes */
  readonly changed: string[] = []
  readonly replicas: Replica[]
  labels: Readonly<Record<string, string>> = {}
  leaderId = 'n1'
  hasAutolock = false
  /** Replicas that stop do not start again. */
  startsFail = false
  hasJob = false
  isCopyBehind = false
  #version = 1
  #moves = 0
  readonly #random: Random

  constructor(random: Random, managers: number, workers: number) {
    this.#random = random
    this.machines = Array.from({ length: managers + workers }, (_, at): Machine => {
      return { id: `n${at + 1}`, isManager: at < managers, state: 'up', boots: 0, version: 'old', reported: 'old' }
    })
    this.replicas = [0, 1].map(() => ({ nodeId: `n${1 + random.below(managers + workers)}`, runs: true }))
  }

  machine(id: string): Machine {
    return this.machines.find((machine) => machine.id === id)!
  }

  readonly managers: Managers = {
    read: async () => (this.#hasLeader() ? this.#state() : 'no leader'),
    relabel: async ({ swarm }, changes) => {
      if (!this.#hasLeader() || swarm.Version?.Index !== this.#version) return 'update out of sequence'
      const entries = Object.entries({ ...this.labels, ...changes })
      this.labels = Object.fromEntries(entries.flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])))
      this.#version++
      return undefined
    },
    rebalance: async () => {
      const [first, second] = this.replicas as [Replica, Replica]
      const target = this.machines.find(({ id, state }) => state === 'up' && id !== first.nodeId)
      if (first.nodeId !== second.nodeId || !target) return []
      this.#moves++
      this.#later(() => {
        if (!this.startsFail) second.nodeId = target.id
        this.#moves--
      })
      return ['web']
    },
  }

  hosts(kind: RolloutKind): Hosts {
    const wanted = kind === 'rollback' ? 'old' : 'new'
    const undo = async (id: string): Promise<string> => {
      Object.assign(this.machine(id), { version: 'old', state: 'up' })
      return 'The node has its previous version again.'
    }
    return {
      look: async (id) => hostState(this.machine(id), kind === 'reboot' || this.machine(id).version !== wanted),
      change: async (id, bootId) => {
        const machine = this.machine(id)
        if (!['up', 'connecting'].includes(machine.state)) return undefined
        if (kind === 'reboot' && bootId === String(machine.boots)) this.#reboot(machine)
        if (kind !== 'reboot' && machine.version !== wanted) this.#install(machine, wanted)
        return undefined
      },
      unlock: async (id) => {
        if (this.machine(id).state === 'locked') this.#connect(this.machine(id))
        return undefined
      },
      ...(kind === 'upgrade' && { undo }),
    }
  }

  #begin(machine: Machine, state: Machine['state']): void {
    const others = this.machines.filter((other) => other !== machine)
    assert(
      others.every((other) => other.state === 'up' || other.fault),
      `${machine.id} changes beside another node`,
    )
    assert(
      this.replicas.every(({ runs }) => runs) || this.startsFail,
      `${machine.id} changes while a replica is missing`,
    )
    assert(!this.isCopyBehind, `${machine.id} changes while a copy is missing`)
    this.changed.push(machine.id)
    machine.state = state
    if (machine.id === this.leaderId) this.leaderId = others.find(({ isManager }) => isManager)?.id ?? machine.id
  }

  #install(machine: Machine, version: string): void {
    this.#begin(machine, 'installing')
    this.#later(() => {
      if (machine.fault !== 'bad-package') machine.version = version
      this.#start(machine)
    })
  }

  #reboot(machine: Machine): void {
    const others = this.machines.filter((other) => other !== machine && other.state === 'up')
    const hit = this.replicas.filter(({ nodeId }) => nodeId === machine.id)
    assert(hit.length < 2 || others.length === 0, `both replicas stop with ${machine.id}`)
    assert(!this.hasJob, 'a job is cut off')
    this.#begin(machine, 'stopping')
    this.#later(() => {
      machine.state = 'off'
      this.isCopyBehind = true
      for (const replica of hit) Object.assign(replica, { runs: false, nodeId: (others[0] ?? machine).id })
      if (machine.fault === 'never-returns') return
      this.#later(() => {
        machine.boots++
        this.#start(machine)
        this.#later(() => {
          for (const replica of hit) replica.runs = !this.startsFail
        })
        this.#later(() => {
          this.isCopyBehind = false
        })
      })
    })
  }

  #start(machine: Machine): void {
    if (this.hasAutolock && machine.isManager) machine.state = 'locked'
    else this.#connect(machine)
  }

  #connect(machine: Machine): void {
    machine.state = 'connecting'
    this.#later(() => {
      if (machine.state !== 'connecting' || machine.fault === 'never-connects') return
      Object.assign(machine, { state: 'up', reported: machine.version })
    })
  }

  #later(work: () => unknown): void {
    this.clock.setTimer(200 + this.#random.below(8_000), work)
  }

  #hasLeader(): boolean {
    const managers = this.machines.filter(({ isManager }) => isManager)
    return managers.filter(({ state }) => state === 'up').length > managers.length / 2
  }

  #state(): ClusterState {
    const replicas = this.replicas.map(({ nodeId, runs }) => aTask('web', nodeId, runs))
    const web: ServiceJson = { ID: 'web', Spec: { Name: 'web' }, ServiceStatus: { DesiredTasks: 2 } }
    const job: ServiceJson = { ID: 'job', Spec: { Name: 'migrate', Mode: { GlobalJob: {} } } }
    const Copies = this.isCopyBehind ? [] : [{ NodeID: this.leaderId }]
    const volume = { ID: 'v', Name: 'data', Node: 'n1', CopiesWanted: 1, Copies, Slots: ['db.1'] }
    const rebalance = { Service: 'web', State: 'running', Done: 0, Planned: 1 } as ClusterState['rebalances'][number]
    return {
      swarm: {
        ID: 'c',
        Version: { Index: this.#version },
        Spec: { Labels: this.labels },
        JoinTokens: { Worker: '', Manager: '' },
      },
      nodes: this.machines.map((machine) => this.#node(machine)),
      services: [web, job],
      tasks: [...replicas, ...(this.hasJob ? this.machines.map(({ id }) => aTask('job', id, true)) : [])],
      volumes: [volume as unknown as VolumeJson],
      rebalances: this.#moves > 0 ? [rebalance] : [],
      problems: [],
    }
  }

  /** As in a real cluster, a node that only restarts its swarmd stays `ready` meanwhile. */
  #node({ id, isManager, state, boots, reported }: Machine): NodeJson {
    const isDown = state === 'off' || (boots > 0 && ['locked', 'connecting'].includes(state))
    const Reachability = state === 'up' || state === 'stopping' ? 'reachable' : 'unreachable'
    return {
      ID: id,
      Spec: { Availability: 'active' },
      Description: { Hostname: id, SwarmdVersion: reported },
      Status: { State: isDown ? 'down' : 'ready' },
      ...(isManager && { ManagerStatus: { Leader: id === this.leaderId, Reachability } }),
    }
  }
}

function hostState({ state, boots, version, fault }: Machine, needsChange: boolean): HostState {
  if (state === 'off') return { kind: 'silent', why: 'it does not answer over ssh' }
  if (state === 'installing') return { kind: 'installing' }
  const membership = state === 'locked' ? state : 'active'
  return { kind: 'seen', bootId: String(boots), needsChange, membership, version, failure: fault ?? '' }
}

function aTask(ServiceID: string, NodeID: string, runs: boolean): TaskJson {
  return { ID: '', ServiceID, NodeID, DesiredState: 'running', Status: { State: runs ? 'running' : 'starting' } }
}
