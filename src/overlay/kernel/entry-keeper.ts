// Writes the desired entries into the data plane's namespace: after a change only the changed entries, after damage all
// of them. If the kernel refuses an entry, such as a VXLAN id that another tunnel uses, only the network of this entry
// stops working. All other entries are still written.

import { inSlices, type Steps } from '../../lib/async/slices.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { bridgePort, GATEWAY_BRIDGE } from '../records/data-plane-config.ts'
import type { LocalAttachment } from '../records/desired-state.ts'
import { type Commands, succeed } from './commands.ts'
import { hasSandbox, moveIntoContainer, setContainerMtu } from './container-link.ts'
import { bridgeOfLocal, placementOf } from './derive.ts'
import type { DesiredKernel, KernelChange } from './desired-kernel.ts'
import { describeEntry, type EntryMap, entryDevice, entryKey } from './entry.ts'
import { OBSERVE_BATCHES, type ObserveBatch, type ObservedTexts, observedEntrySteps, outputsOf } from './observe.ts'
import { type Plan, plan, planSteps } from './plan.ts'

/** A difference between the kernel and the desired state. */
export interface Drift {
  /** `missing`: an entry was absent or had wrong properties; `surplus`: an entry existed that should not. */
  readonly kind: 'missing' | 'surplus'
  readonly what: string
  /** False if the kernel refuses the entry, or if a container's link is lost and cannot be replaced. */
  readonly repaired: boolean
}

export interface EntryKeeperOptions {
  readonly desired: DesiredKernel
  readonly commands: Commands
  readonly namespace: string
  /** Loads the rules that filter packets from the containers. */
  readonly allow: (locals: readonly LocalAttachment[]) => Promise<void>
  readonly clock: Clock
  readonly log: Log
}

/** Long loops pause after this many entries, so that other work can run. */
const STEP_ENTRIES = 100

/** The devices without which the data plane does not work at all. */
const ESSENTIAL = new Set(['lo', 'up0', GATEWAY_BRIDGE])

export class EntryKeeper {
  readonly #desired: DesiredKernel
  readonly #commands: Commands
  readonly #namespace: string
  readonly #allow: (locals: readonly LocalAttachment[]) => Promise<void>
  readonly #clock: Clock
  readonly #log: Log
  /** Error messages for entries that the kernel refuses, by the entry's key. */
  #refused: ReadonlyMap<string, string> = new Map()

  constructor(options: EntryKeeperOptions) {
    this.#desired = options.desired
    this.#commands = options.commands
    this.#namespace = options.namespace
    this.#allow = options.allow
    this.#clock = options.clock
    this.#log = options.log
  }

  get hasRefused(): boolean {
    return this.#refused.size > 0
  }

  /** Error messages for devices that the kernel refuses to create or configure, by the device's name. */
  get refusedDevices(): ReadonlyMap<string, string> {
    return new Map(
      [...this.#refused].flatMap(([key, reason]): readonly [string, string][] => {
        const entry = this.#desired.entries.get(key)
        return entry?.kind === 'link' || entry?.kind === 'device' ? [[entry.device, reason]] : []
      }),
    )
  }

  /**
   * Writes the entries of one change.
   * @param rules changes the nftables rules. Called after new entries were added and before old ones are removed, so
   * that no rule refers to a missing entry.
   * @throws {CodedError} KERNEL_REFUSED if the data plane does not work at all
   */
  async perform({ before, after }: KernelChange, rules: () => Promise<void> = async () => {}): Promise<void> {
    const made = await this.#plan(after, before)
    if (made.remakes) {
      await rules()
      await this.repair()
      return
    }
    const added = await this.#commands.steps(made.adding)
    await rules()
    const removed = await this.#commands.steps(made.removing)
    await this.#resizeContainers(made, before)
    if (added.length + removed.length > 0) await this.repair()
  }

  /**
   * Creates containers' links. A link joins its network's bridge only after the rules that filter its packets are loaded.
   * @throws {CodedError} KERNEL_REFUSED if any of the links is missing afterwards
   */
  async join(locals: readonly LocalAttachment[]): Promise<void> {
    const { before, after } = this.#desired.attach(...locals)
    const { adding, removing } = plan(after, before, this.#namespace)
    const inHost = adding.filter((step) => step.every((batch) => batch.inHost))
    const inDataPlane = adding.filter((step) => !inHost.includes(step))
    const [made] = await Promise.all([this.#commands.steps(inHost), this.#allow(locals)])
    const joined = await this.#commands.steps([...inDataPlane, ...removing])
    if (made.length + joined.length === 0) return
    await this.repair(false)
    const refused = this.refusedDevices
    if (locals.some(({ endpointId }) => !this.#desired.locals.has(endpointId) || refused.has(bridgePort(endpointId)))) {
      throw new CodedError('KERNEL_REFUSED', [...made, ...joined].join('; '))
    }
  }

  /**
   * Compares all entries with the kernel and repairs the differences.
   * @param plug whether containers that lost their link get a new one
   * @throws {CodedError} KERNEL_REFUSED if the data plane does not work at all
   */
  async repair(plug = true): Promise<readonly Drift[]> {
    const observed = await this.#observe()
    const lost = this.#forgetLost(observed)
    const first = await this.#plan(this.#desired.entries, observed)
    const known = this.#refused
    const problems = await this.#run(first)
    await this.#resizeContainers(first, observed)
    if (problems.length === 0) this.#refused = new Map()
    else await this.#tryAgain()
    const plugged: Drift[] = []
    for (const local of plug ? lost : []) plugged.push(await this.#restoreLostLink(local))
    return [...plugged, ...(await inSlices(this.#driftSteps(first, known), this.#clock))]
  }

  /** @param told entries that were already reported as refused, and are not reported again */
  *#driftSteps({ missing, surplus }: Plan, told: ReadonlyMap<string, string>): Steps<readonly Drift[]> {
    const drift: Drift[] = []
    for (const entry of missing) {
      const repaired = !this.#refused.has(entryKey(entry))
      if (repaired || !told.has(entryKey(entry))) drift.push({ kind: 'missing', what: describeEntry(entry), repaired })
      if (drift.length % STEP_ENTRIES === 0) yield
    }
    for (const entry of surplus) {
      drift.push({ kind: 'surplus', what: describeEntry(entry), repaired: true })
      if (drift.length % STEP_ENTRIES === 0) yield
    }
    return drift
  }

  /**
   * Repairs a second time, since commands of the first run may have failed only because a later command had not run
   * yet. Entries that are still missing afterwards count as refused by the kernel.
   */
  async #tryAgain(): Promise<void> {
    const second = await this.#plan(this.#desired.entries, await this.#observe())
    const problems = await this.#run(second)
    if (problems.length === 0) {
      this.#refused = new Map()
      return
    }
    const { missing } = await this.#plan(this.#desired.entries, await this.#observe())
    const reason = problems.join('; ')
    const links = missing.filter(({ kind }) => kind === 'link' || kind === 'device')
    if (links.some((entry) => ESSENTIAL.has(entryDevice(entry)))) {
      throw new CodedError('KERNEL_REFUSED', `the kernel refuses links of the data plane: ${reason}`, {
        retryable: true,
      })
    }
    const before = this.#refused
    this.#refused = new Map(missing.map((entry) => [entryKey(entry), reason]))
    const fresh = missing.filter((entry) => !before.has(entryKey(entry)))
    if (fresh.length === 0) return
    const what = fresh.slice(0, 10).map(describeEntry)
    this.#log.error({ what, count: fresh.length, reason }, 'the kernel refuses some entries of the data plane')
  }

  /** When a container's link gets a new MTU, also changes the MTU at the link's end inside the container. */
  async #resizeContainers({ missing }: Plan, before: EntryMap): Promise<void> {
    const mtus = new Map(
      missing.flatMap((entry): readonly [string, number][] => {
        const old = before.get(`device ${entry.kind === 'device' ? entry.device : ''}`)
        return entry.kind === 'device' && old?.kind === 'device' && old.mtu !== entry.mtu
          ? [[entry.device, entry.mtu]]
          : []
      }),
    )
    if (mtus.size === 0) return
    const resized = [...this.#desired.locals.values()].flatMap((local) => {
      const mtu = mtus.get(bridgePort(local.endpointId))
      return mtu ? [setContainerMtu(this.#commands, local, mtu, this.#log)] : []
    })
    await Promise.all(resized)
  }

  /** Returns the attachments whose link is gone. Their entries are no longer desired until they get a new link. */
  #forgetLost(observed: EntryMap): readonly LocalAttachment[] {
    const lost = [...this.#desired.locals.values()].filter(
      ({ endpointId }) => !observed.has(`link ${bridgePort(endpointId)}`),
    )
    for (const { endpointId } of lost) this.#desired.detach(endpointId)
    return lost
  }

  /** Gives a running container a new link after its old one was deleted. */
  async #restoreLostLink(local: LocalAttachment): Promise<Drift> {
    const what = `link ${bridgePort(local.endpointId)} of end point ${local.endpointId}`
    const around = this.#desired.surroundings
    if (bridgeOfLocal(local, around) === undefined || !(await hasSandbox(local))) {
      return { kind: 'missing', what, repaired: false }
    }
    try {
      await this.join([local])
      await moveIntoContainer(this.#commands, local, placementOf(local, around))
      return { kind: 'missing', what, repaired: true }
    } catch (error) {
      this.#log.warn(
        { endpointId: local.endpointId, reason: errorMessage(error) },
        'could not restore the network link of a container',
      )
      await this.perform(this.#desired.detach(local.endpointId))
      return { kind: 'missing', what, repaired: false }
    }
  }

  async #run({ adding, removing }: Plan): Promise<readonly string[]> {
    return [...(await this.#commands.steps(adding)), ...(await this.#commands.steps(removing))]
  }

  async #observe(): Promise<EntryMap> {
    const read = async (batch: ObserveBatch): Promise<ObservedTexts> => {
      const result = await this.#commands.dataPlane(
        batch.tool,
        [...batch.args, '-batch', '-'],
        `${batch.lines.join('\n')}\n`,
      )
      // Throw if the command failed: its empty output would look like a namespace without entries.
      return outputsOf(batch, succeed(result, "cannot read the data plane's network namespace"))
    }
    const texts = (await Promise.all(OBSERVE_BATCHES.map(read))).flat()
    return inSlices(observedEntrySteps(texts), this.#clock)
  }

  #plan(desired: EntryMap, observed: EntryMap): Promise<Plan> {
    return inSlices(planSteps(desired, observed, this.#namespace), this.#clock)
  }
}
