// The faults of a simulated cluster: ending processes, machines, engines and containers, and disturbing the network.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { ClusterProfile } from '../cluster/cluster-profile.ts'
import { CALM_DISK } from '../world/disk.ts'
import { CALM, type SimulatedNetwork } from '../world/network.ts'

const DISK_FULL_MS = 12_000
const STALL_MS = 15_000
const LONG_OUTAGE_MS = 60_000
const LINK_FAULT_RATE = 0.1

interface FaultsOptions {
  readonly clock: Clock
  readonly random: SeededRandom
  readonly profile: ClusterProfile
  readonly network: SimulatedNetwork
  readonly machines: readonly SimMachine[]
  readonly trace: (host: string, what: string) => void
}

export class ClusterFaults {
  readonly #options: FaultsOptions
  readonly #random: SeededRandom
  #active = false

  constructor(options: FaultsOptions) {
    this.#options = options
    this.#random = options.random
    this.#calmDown()
  }

  begin(): void {
    const { profile, network, machines } = this.#options
    const { latencyMs, breakRate, dialTimeoutRate, syncMs, diskStallRate: stallRate, diskStallMs: stallMs } = profile
    this.#active = true
    network.faults = { ...CALM, latencyMs: [0.2, latencyMs], breakRate, dialTimeoutRate }
    for (const machine of machines)
      machine.setDiskFaults({ syncMs: [0.2, syncMs], writeMs: [0.01, 0.1], stallRate, stallMs })
    for (const { sockets } of machines) sockets.faultRate = LINK_FAULT_RATE
    this.#every(profile.crashEveryMs, () => this.#kill())
    this.#every(profile.powerEveryMs, () => this.#powerOff())
    this.#every(profile.restartEveryMs, () => this.#restart())
    this.#every(profile.partitionEveryMs, () => this.#partition())
    this.#every(profile.disconnectEveryMs, () => this.#disconnect())
    this.#every(profile.engineEveryMs, () => this.#stopEngine())
    this.#every(profile.dataPlaneEveryMs, () => this.#stopDataPlane())
    this.#every(profile.containerEveryMs, () => this.#harmContainer())
    this.#every(profile.transferEveryMs, () => this.#transfer())
    this.#every(profile.diskFullEveryMs, () => this.#fillDisk())
    this.#every(profile.blackoutEveryMs, () => this.#blackout())
    this.#every(profile.shutdownEveryMs, () => this.#shutDown())
    this.#every(profile.stallEveryMs, () => this.#stall())
    this.#every(profile.growthEveryMs, () => this.#growVolume())
  }

  /** Ends all faults. */
  heal(): void {
    const { network, machines } = this.#options
    this.#active = false
    this.#calmDown()
    network.healAll()
    for (const machine of machines) {
      machine.resume()
      machine.volumes.tooLarge.clear()
      if (machine.isLost) continue
      if (!machine.on) machine.powerOn()
      machine.engine.thaw()
      machine.engine.goUp()
      machine.dataPlane.goUp()
      machine.isShortOfDisk = false
      machine.start()
    }
  }

  #calmDown(): void {
    const { network, machines } = this.#options
    network.faults = CALM
    for (const machine of machines) machine.setDiskFaults(CALM_DISK)
    for (const { sockets } of machines) sockets.faultRate = 0
  }

  /** Acts at random times while faults last, on average every `meanMs`. */
  #every(meanMs: number, action: () => void): void {
    if (meanMs === Infinity) return
    this.#options.clock.setTimer(-Math.log(1 - this.#random.float()) * meanMs, () => {
      if (!this.#active) return
      action()
      this.#every(meanMs, action)
    })
  }

  #later(mostMs: number, action: () => void): void {
    this.#options.clock.setTimer(this.#random.float() * mostMs, action)
  }

  /** Prefers the leader. */
  #victim(): SimMachine | undefined {
    const up = this.#options.machines.filter((machine) => machine.up && !machine.busy && !machine.isStalled)
    const leader = up.find((machine) => machine.manager?.isLeader)
    return leader && this.#random.float() < 0.3 ? leader : up[this.#random.below(up.length)]
  }

  #kill(): void {
    const machine = this.#victim()
    if (!machine) return
    this.#options.trace(machine.host, 'swarmd is killed')
    machine.kill()
    this.#later(this.#options.profile.downMs, () => machine.start())
  }

  #powerOff(): void {
    const machine = this.#victim()
    if (!machine) return
    this.#options.trace(machine.host, 'loses its power')
    machine.powerOff()
    this.#powerOnLater(machine)
  }

  #powerOnLater(machine: SimMachine): void {
    this.#later(this.#active ? this.#options.profile.downMs : 0, () => {
      if (!machine.on) machine.powerOn()
    })
  }

  /** The machines return in any order. */
  #blackout(): void {
    const { machines, trace } = this.#options
    trace('', 'all machines lose their power')
    for (const machine of machines.filter(({ on, busy }) => on && !busy)) {
      machine.powerOff()
      this.#powerOnLater(machine)
    }
  }

  #shutDown(): void {
    const machine = this.#victim()
    if (!machine) return
    this.#options.trace(machine.host, 'shuts down')
    machine.busy = true
    void machine.shutDown().then(() => {
      machine.busy = false
      this.#powerOnLater(machine)
    })
  }

  #stall(): void {
    const machine = this.#victim()
    if (!machine) return
    this.#options.trace(machine.host, 'stands still')
    machine.stall()
    this.#later(STALL_MS, () => machine.resume())
  }

  #growVolume(): void {
    const { machines, trace } = this.#options
    const names = machines.flatMap(({ volumes }) => [...volumes.volumes.keys()])
    const name = names[this.#random.below(names.length)]
    if (name === undefined) return
    trace('', `${name} is too large for its pause`)
    for (const { volumes } of machines) volumes.tooLarge.add(name)
  }

  #restart(): void {
    const machine = this.#victim()
    if (!machine) return
    this.#options.trace(machine.host, 'swarmd is stopped')
    machine.busy = true
    const downMs = this.#random.float() * this.#options.profile.downMs
    void machine.terminate().then(() => {
      machine.busy = false
      this.#options.clock.setTimer(downMs, () => machine.start())
    })
  }

  #partition(): void {
    const { machines, network, profile, trace } = this.#options
    const side = new Set(machines.filter(() => this.#random.float() < 0.4))
    const kind = this.#random.float()
    const oneWay = kind < 0.3
    const isPartial = kind > 0.8
    const others = machines.filter((machine) => !side.has(machine) && (!isPartial || machine.manager?.isLeader))
    const how = oneWay ? ' one way' : isPartial ? ' from the leader' : ''
    trace('net', `cut off${how}: ${[...side].map(({ host }) => host).join(' ')}`)
    const pairs = [...side].flatMap((a) => others.map((b) => [a.host, b.host] as const))
    for (const [a, b] of pairs) {
      if (oneWay) network.cutOneWay(a, b)
      else network.cut(a, b)
    }
    this.#later(profile.partitionMs, () => {
      for (const [a, b] of pairs) network.heal(a, b)
    })
  }

  #disconnect(): void {
    const { machines, network } = this.#options
    const a = machines[this.#random.below(machines.length)]!
    const b = machines[this.#random.below(machines.length)]!
    network.disconnect(a.host, b.host)
  }

  #stopEngine(): void {
    const { machines, profile, trace } = this.#options
    const machine = machines[this.#random.below(machines.length)]!
    const { host, engine } = machine
    if (!engine.up) return
    const kind = this.#random.float()
    const downMs = this.#random.float() < 0.4 ? LONG_OUTAGE_MS : profile.engineDownMs
    if (kind < 0.2) {
      trace(host, 'the engine hangs')
      engine.freeze()
      this.#later(downMs, () => engine.thaw())
      return
    }
    const liveRestore = kind < 0.6
    trace(host, `the engine ends${liveRestore ? ', its containers go on' : ' with its containers'}`)
    engine.goDown({ liveRestore })
    this.#later(downMs, () => {
      if (machine.on) engine.goUp()
    })
  }

  #stopDataPlane(): void {
    const { machines, profile, trace } = this.#options
    const { host, dataPlane } = machines[this.#random.below(machines.length)]!
    trace(host, 'its data plane takes no changes')
    dataPlane.goDown()
    this.#later(profile.engineDownMs, () => dataPlane.goUp())
  }

  #harmContainer(): void {
    const { machines, trace } = this.#options
    const { host, engine } = machines[this.#random.below(machines.length)]!
    const running = engine.containers().filter((container) => container.state === 'running')
    const container = running[this.#random.below(running.length)]
    if (!container) return
    const kind = this.#random.float()
    if (kind < 0.5) {
      trace(host, `container of ${container.taskId} crashes`)
      engine.crash(container.taskId, 137)
    } else if (kind < 0.75 && container.health !== 'none') {
      trace(host, `container of ${container.taskId} turns unhealthy`)
      engine.setHealth(container.taskId, 'unhealthy')
    } else {
      trace(host, `container of ${container.taskId} is removed by hand, and so are those that have not started`)
      engine.destroy(container.taskId)
      for (const { taskId, state } of engine.containers()) if (state === 'created') engine.destroy(taskId)
    }
  }

  /** Often several disks at a time, sometimes those of all managers. */
  #fillDisk(): void {
    const { machines, trace } = this.#options
    const machine = machines[this.#random.below(machines.length)]!
    trace(machine.host, 'its disk is nearly full')
    machine.isShortOfDisk = true
    this.#later(DISK_FULL_MS, () => {
      machine.isShortOfDisk = false
    })
  }

  #transfer(): void {
    const leader = this.#options.machines.find((machine) => machine.manager?.isLeader)?.manager
    leader?.raft.transferLeadership().catch(() => {}) // there may be no other member
  }
}
