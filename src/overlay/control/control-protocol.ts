// Calls from swarmd to swarmd-net on the control socket: POST /Swarmctl.NAME, with JSON in the request and the
// answer. Both programs normally have the same version. Only `Version` and `Upgrade` must work between
// different versions, since swarmd uses them to replace an older or newer swarmd-net.

import type { DataPlaneReport } from '../../api/networks/data-plane.ts'
import type { ProbeAnswer, ProbeRequest } from '../../api/networks/network-check.ts'
import type { EngineLocation } from '../driver/engine-api.ts'
import type { DesiredChange } from '../records/desired-state.ts'
import type { DataPlaneFacts, DataPlaneStatistics, DrainOptions, WitnessCall } from './client.ts'

export const CONTROL_FILE = 'control.sock'

export interface VersionAnswer {
  readonly version: string
  /** Hash of the program's file. It distinguishes builds that have the same version. */
  readonly build: string
  readonly pid: number
  readonly holderPid: number
  readonly instance: number
  readonly facts: DataPlaneFacts
}

export interface ReportAnswer {
  readonly serial: number
  readonly report: DataPlaneReport
}

export interface ControlCalls {
  readonly Version: { readonly request: object; readonly answer: VersionAnswer }
  readonly Apply: {
    readonly request: DesiredChange & { readonly engine?: EngineLocation | undefined }
    readonly answer: object
  }
  readonly Records: { readonly request: object; readonly answer: DesiredChange }
  readonly Received: { readonly request: { readonly networkIds: readonly string[] }; readonly answer: object }
  /** Answers as soon as the report's serial number differs from `serial`, or after WATCH_MS. */
  readonly Watch: { readonly request: { readonly serial: number }; readonly answer: ReportAnswer }
  readonly Report: { readonly request: object; readonly answer: ReportAnswer }
  /** If `kernel` is true, the answer includes the kernel's counters, which are slow to read. */
  readonly Statistics: { readonly request: { readonly kernel: boolean }; readonly answer: DataPlaneStatistics }
  readonly Drained: { readonly request: DrainOptions; readonly answer: object }
  /** Answers, then replaces swarmd-net's server process with a new one that runs `program`. */
  readonly Upgrade: { readonly request: { readonly program: string }; readonly answer: object }
  readonly Probe: { readonly request: ProbeRequest; readonly answer: ProbeAnswer }
  readonly RotateKeys: { readonly request: object; readonly answer: object }
  /** Starts the witness. Answers when it has reached a leader, or after WITNESS_ANSWER_MS. */
  readonly Witness: { readonly request: WitnessCall; readonly answer: { readonly isHeard: boolean } }
  readonly DismissWitness: { readonly request: object; readonly answer: object }
  /** Ends all processes of swarmd-net. Its links and rules stay in the kernel. */
  readonly Stop: { readonly request: object; readonly answer: object }
}

export const WATCH_MS = 120_000
export const WITNESS_ANSWER_MS = 1_000
