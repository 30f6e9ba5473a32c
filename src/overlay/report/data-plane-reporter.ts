// Composes this node's report on its data plane from the host's routes and MTU, the encryption keys and all current problems. After each
// change it posts the report to `board`, where swarmd reads it.

import { type DataPlaneProblem, type DataPlaneReport, MAX_REPORTED } from '../../api/networks/data-plane.ts'
import type { Command } from '../kernel/commands.ts'
import type { Self } from '../records/desired-state.ts'
import { hostIpv6, hostPrivateRanges, hostRoutes, mtuOfAddress } from './host-facts.ts'

export interface DataPlaneReporterOptions {
  readonly self: () => Self | undefined
  /**
   * Returns a function that runs programs through shells that are kept running, which is faster; `undefined` if there are no such shells.
   */
  readonly command?: () => Command | undefined
  /** Fields of the report that other parts of the data plane provide. */
  readonly parts: () => Pick<
    DataPlaneReport,
    | 'port'
    | 'nodeSubnet'
    | 'ipv6Prefix'
    | 'encryptionKeys'
    | 'encryptionProblem'
    | 'encryption'
    | 'brokenPaths'
    | 'spares'
    | 'problems'
  >
}

const NO_SELF: DataPlaneProblem = { code: 'NOT_IN_CLUSTER', message: 'this node is in no cluster', subject: '' }

const UNKNOWN: DataPlaneReport = {
  port: 0,
  mtu: 0,
  encryptionKeys: [],
  encryptionProblem: '',
  routes: [],
  problems: [NO_SELF],
}

export class DataPlaneReporter {
  readonly board = new ReportBoard(UNKNOWN)
  readonly #options: DataPlaneReporterOptions
  #failure: DataPlaneProblem | undefined
  #saveFailure: DataPlaneProblem | undefined
  #refusals: readonly DataPlaneProblem[] = []
  #refreshing: Promise<void> | undefined
  #refreshAgain = false
  /** The host's routes and MTU at the last refresh; `undefined` before the first one. */
  #machine: Pick<DataPlaneReport, 'routes' | 'privateRanges' | 'mtu' | 'ipv6'> | undefined

  constructor(options: DataPlaneReporterOptions) {
    this.#options = options
  }

  /** Reads the host's routes and MTU again, and updates the report. */
  refresh(): Promise<void> {
    this.#refreshAgain = true
    this.#refreshing ??= this.#refresh()
    return this.#refreshing
  }

  /** @param message why the state could not be applied to the kernel; `undefined`: it was applied successfully */
  kernelFailed(message: string | undefined): void {
    if (message === this.#failure?.message) return
    this.#failure = message === undefined ? undefined : { code: 'DATA_PLANE_FAILED', message, subject: '' }
    this.post()
  }

  /**
   * Reports that the state could not be saved on disk. The data plane works without the file, which is only needed if
   * swarmd-net starts without swarmd.
   * @param reason `undefined`: the state was saved
   */
  saveFailed(reason: string | undefined): void {
    const message = `cannot save the data plane's state: ${reason}`
    this.#saveFailure = reason === undefined ? undefined : { code: 'STATE_NOT_SAVED', message, subject: '' }
    this.post()
  }

  /** @param refusals the networks and firewall rules that the kernel or a firewall has refused; all others work */
  refused(refusals: readonly DataPlaneProblem[]): void {
    if (JSON.stringify(refusals) === JSON.stringify(this.#refusals)) return
    this.#refusals = refusals
    this.post()
  }

  /** Why the state could not be applied to the kernel; empty if it was applied. */
  get failure(): string {
    return this.#failure?.message ?? ''
  }

  /** Posts the report after a change in this process, without reading the host's routes and MTU again. */
  post(): void {
    if (!this.#machine) return // the first refresh will post the report
    const { problems, ...parts } = this.#options.parts()
    const all = [
      ...(this.#options.self() ? [] : [NO_SELF]),
      ...(this.#failure ? [this.#failure] : []),
      ...(this.#saveFailure ? [this.#saveFailure] : []),
      ...this.#refusals,
      ...problems,
    ]
    this.board.post({
      ...parts,
      takesSparsePeers: true,
      answersProbes: true,
      ...this.#machine,
      problems: all.slice(0, MAX_REPORTED),
    })
  }

  async #refresh(): Promise<void> {
    try {
      while (this.#refreshAgain) {
        this.#refreshAgain = false
        const self = this.#options.self()
        const command = this.#options.command?.()
        const [routes, privateRanges, mtu] = await Promise.all([
          hostRoutes(command),
          hostPrivateRanges(command),
          self ? mtuOfAddress(self.address, command) : 0,
        ])
        const ipv6 = hostIpv6()
        this.#machine = { routes, privateRanges, mtu, ...(ipv6 && { ipv6 }) }
      }
    } finally {
      this.#refreshing = undefined
    }
    this.post()
  }
}

interface Posted {
  /** A counter that rises with each change of the report. */
  readonly serial: number
  readonly report: DataPlaneReport
}

/** Keeps the last report on this node's data plane, and lets callers wait for the next one. */
export class ReportBoard {
  #posted: Posted
  #text = ''
  readonly #waiting = new Set<() => void>()

  constructor(first: DataPlaneReport) {
    this.#posted = { serial: 0, report: first }
  }

  get posted(): Posted {
    return this.#posted
  }

  /** Stores a new report, and wakes the callers that wait for one. A report that equals the last one is ignored. */
  post(report: DataPlaneReport): void {
    const text = JSON.stringify(report)
    if (text === this.#text) return
    this.#text = text
    this.#posted = { serial: this.#posted.serial + 1, report }
    for (const done of [...this.#waiting]) done()
  }

  /** Resolves when the current report's serial number differs from `serial`, or when the signal aborts. */
  async changedSince(serial: number, signal: AbortSignal): Promise<void> {
    if (serial !== this.#posted.serial || signal.aborted) return
    await new Promise<void>((resolve) => {
      const done = (): void => {
        this.#waiting.delete(done)
        signal.removeEventListener('abort', done)
        resolve()
      }
      this.#waiting.add(done)
      signal.addEventListener('abort', done, { once: true })
    })
  }
}
