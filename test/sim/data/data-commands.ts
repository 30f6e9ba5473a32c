// The commands of swarmctl that concern data, through the production control functions. Each tells the checker what the operator has
// accepted, and counts its outcome.

import { PIN_LABEL } from '../../../src/api/cluster/rollout.ts'
import { writtenMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Node, Volume } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { CodedError, errorCode } from '../../../src/lib/errors.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { removeNode, updateNode } from '../../../src/manager/control/cluster/nodes.ts'
import { createService, updateService } from '../../../src/manager/control/services/services.ts'
import { checkVolumes } from '../../../src/manager/control/volumes/volume-check.ts'
import { useVolume } from '../../../src/manager/control/volumes/volume-choice.ts'
import { claimVolume } from '../../../src/manager/control/volumes/volume-claims.ts'
import { planVolumeFills } from '../../../src/manager/control/volumes/volume-fills.ts'
import { pruneVolumes, removeVolume, surveyAll } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { rememberSource } from '../../../src/manager/control/volumes/volume-source.ts'
import { copyVolume, moveVolume, recoverVolume, stopMove } from '../../../src/manager/control/volumes/volumes.ts'
import { find } from '../../../src/manager/store/lookup.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { replicas } from '../../../src/manager/tasks/service-settings.ts'
import { volumeBlockers } from '../../../src/manager/volumes/removal/retirement.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Operation, OperatorContext } from '../users/cluster-operator.ts'
import { clusterUpdate } from '../users/cluster-operator.ts'
import type { DataChecker, Outcomes } from './data-checker.ts'

/** Errors after which a command has certainly changed nothing. */
const REFUSALS = new Set(['CONFLICT', 'NO_SUCH_OBJECT', 'FAILED_PRECONDITION', 'FEATURE_LEVEL'])
const LEAVE_POLL_MS = 500
const LEAVE_WAITS_MS = 30_000

export class DataCommands {
  /** the answer of the last `volume check` */
  problems: readonly string[] = []
  readonly checker: DataChecker
  readonly #cluster: SimulatedCluster

  constructor(cluster: SimulatedCluster, checker: DataChecker) {
    this.#cluster = cluster
    this.checker = checker
  }

  /** @param announce tells the checker of the command when it begins */
  command(
    verb: string,
    subject: string,
    work: (context: OperatorContext) => Promise<unknown>,
    announce: () => Outcomes = () => ({}),
  ): Operation {
    const perform = async (context: OperatorContext): Promise<void> => {
      const { done, refused } = announce()
      try {
        await work(context)
      } catch (error) {
        if (REFUSALS.has(errorCode(error) ?? '')) {
          this.#cluster.mark(`${verb}: refused`)
          refused?.()
        }
        throw error
      }
      this.#cluster.mark(`${verb}: done`)
      done?.()
    }
    return { text: `${verb} ${subject}`, scope: { kind: 'other' }, perform }
  }

  /** The first `up` of a project that has a data folder for each volume of the service. */
  up(spec: ServiceSpec, subject: string): Operation {
    const mounts = writtenMounts(spec)
    return this.command('up', subject, async (context) => {
      const fills = await planVolumeFills(
        context,
        { Names: mounts.map(({ name }) => name), Services: [spec] },
        async () => [],
      )
      for (const { Name, NodeID, Slots } of fills) {
        const machine = this.#cluster.machineOf(NodeID)
        if (!machine) throw new CodedError('CONFLICT', 'the node has left')
        machine.volumes.fill(Name, mounts.find(({ name }) => name === Name)?.labels ?? {})
        await surveyAll(context, 0)
        await claimVolume(context, { Name, Node: NodeID, Slots })
        this.checker.filled(Name, machine, NodeID)
        const volume = context.view.volumesOfNode(NodeID).find(({ spec }) => spec.Name === Name)
        if (volume) await rememberSource(context, volume.id, { Path: `/project/${Name}`, IsFill: true })
      }
      await createService(context, spec, '')
    })
  }

  move(volume: Volume, nodeId: string): Operation {
    const subject = `${this.#reference(volume)} ${this.#host(nodeId)}`
    return this.command('volume move', subject, (context) => moveVolume(context, volume.id, nodeId))
  }

  copy(volume: Volume, nodeId: string): Operation {
    const subject = `${this.#reference(volume)} ${this.#host(nodeId)}`
    return this.command('volume copy', subject, (context) => copyVolume(context, volume.id, nodeId))
  }

  stopMove(volume: Volume): Operation {
    return this.command('volume move --stop', this.#reference(volume), (context) => stopMove(context, volume.id))
  }

  recover(volume: Volume, node: string): Operation {
    return this.command(
      'volume move --from-copy',
      `${this.#reference(volume)} ${this.#host(node)}`,
      (context) => recoverVolume(context, volume.id, node),
      () => this.checker.recovering(volume),
    )
  }

  remove(volume: Volume, isForced: boolean): Operation {
    return this.command(
      `volume rm${isForced ? ' --force' : ''}`,
      this.#reference(volume),
      (context) => removeVolume(context, volume.id, isForced),
      () => this.checker.removing(volume, isForced),
    )
  }

  use(volume: Volume): Operation {
    return this.command(
      'volume use',
      this.#reference(volume),
      (context) => useVolume(context, volume.id),
      () => this.checker.choosing(volume),
    )
  }

  scaleDown(serviceId: string): Operation {
    return this.#update('service scale down', serviceId, (spec) => ({
      Mode: { Replicated: { Replicas: replicas(spec) - 1 } },
    }))
  }

  scale(service: string, Replicas: number): Operation {
    return this.#update(`service scale to ${Replicas}`, service, () => ({ Mode: { Replicated: { Replicas } } }))
  }

  removeConstraints(service: string): Operation {
    return this.#update('service update --constraint-rm', service, ({ TaskTemplate }) => ({
      TaskTemplate: { ...TaskTemplate, Placement: { ...TaskTemplate?.Placement, Constraints: [] } },
    }))
  }

  prune(): Operation {
    return this.command('volume prune', '', pruneVolumes)
  }

  check(): Operation {
    return this.command('volume check', '', async (context) => {
      const { rewinds } = this.#cluster
      const { Problems } = await checkVolumes(context)
      if (this.#cluster.leader()?.manager?.store !== context.view || rewinds !== this.#cluster.rewinds) return
      this.problems = Problems
      for (const problem of Problems) this.#cluster.trace('', `volume check: ${problem}`)
      this.checker.checked(Problems)
    })
  }

  setAvailability({ id }: Node, Availability: 'active' | 'drain'): Operation {
    return this.command(`node update --availability ${Availability}`, this.#host(id), async (context) => {
      const node = context.view.get('node', id)
      if (!node) throw new CodedError('NO_SUCH_OBJECT', 'the node was removed')
      await updateNode(context, context.observation, id, node.meta.version, { ...node.spec, Availability })
    })
  }

  removeNode({ id }: Node, isForced: boolean): Operation {
    return this.command(
      `node rm${isForced ? ' --force' : ''}`,
      this.#host(id),
      async (context) => {
        // Another user may have promoted the node since it was chosen.
        const node = context.view.get('node', id)
        if (isForced && node?.spec.Role === 'manager' && node.status.state === 'down')
          await updateNode(context, context.observation, id, node.meta.version, { ...node.spec, Role: 'worker' })
        await removeNode(context, id, isForced)
      },
      () => (isForced ? {} : this.checker.retiring(id)),
    )
  }

  /** Follows daemon/api/cluster/swarm/retirement-routes.ts: without force, it waits while all blockers pass by themselves. */
  leave(machine: SimMachine, isForced: boolean): Operation {
    const nodeId = machine.files?.nodeId ?? ''
    return this.command(`swarm leave${isForced ? ' --force' : ''}`, machine.host, async ({ view, clock }) => {
      for (let waitedMs = 0; !isForced && view.get('node', nodeId); waitedMs += LEAVE_POLL_MS) {
        if (this.#cluster.leader()?.manager?.store !== view) throw new CodedError('NO_MANAGER', 'no manager answers')
        const { done } = this.checker.retiring(nodeId)
        const blockers = volumeBlockers(view, nodeId, clock.wallMs())
        if (blockers.length === 0) {
          done?.()
          break
        }
        if (waitedMs > LEAVE_WAITS_MS || blockers.some(({ Passes }) => !Passes))
          throw new CodedError('CONFLICT', `data would stay behind: ${blockers[0]?.State}`)
        await sleep(clock, LEAVE_POLL_MS)
      }
      if (machine.files?.nodeId === nodeId) await this.#occupy(machine, () => machine.leave())
    })
  }

  /** What `cluster upgrade` does before its first node, and with `--finish`. */
  pinLevel(isPinned: boolean): Operation {
    const { perform } = clusterUpdate('', ({ Labels: { [PIN_LABEL]: _before, ...others } = {}, ...spec }) => ({
      ...spec,
      Labels: { ...others, ...(isPinned && { [PIN_LABEL]: '1' }) },
    }))
    return this.command(`cluster upgrade${isPinned ? '' : ' --finish'}`, '', perform)
  }

  upgrade(machine: SimMachine): Operation {
    return this.command('upgrade', machine.host, async () => {
      if (machine.up) await this.#occupy(machine, () => machine.stop())
      machine.featureLevel = OWN_FEATURE_LEVEL
      machine.start()
    })
  }

  #update(verb: string, service: string, change: (spec: ServiceSpec) => ServiceSpec): Operation {
    return this.command(verb, service, async (context) => {
      const { meta, spec } = find(context.view, 'service', service)
      const unchanged = { registryAuth: '', registryAuthFrom: '', rollback: '' }
      await updateService(context, { service, version: meta.version, spec: { ...spec, ...change(spec) }, ...unchanged })
    })
  }

  /** No fault strikes the machine meanwhile. */
  async #occupy(machine: SimMachine, work: () => Promise<void>): Promise<void> {
    if (!machine.up || machine.busy || machine.isStalled) throw new CodedError('NO_MANAGER', 'swarmd does not answer')
    machine.busy = true
    await work()
    machine.busy = false
  }

  #host(nodeId: string): string {
    return this.#cluster.machineOf(nodeId)?.host ?? nodeId
  }

  #reference({ nodeId, spec }: Volume): string {
    return `${this.#host(nodeId)}/${spec.Name}`
  }
}
