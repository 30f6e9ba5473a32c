// Creates the audit records of one request. If the request changes the store, each of its transactions carries a record. Any other request
// is recorded when it ends, but only if it was refused, may have changed something, has returned keys or data, or has used another user's
// rights.

import type { IncomingMessage } from 'node:http'
import { type AuditedObject, type AuditRecord, storedRecord } from '../../../api/cluster/audit.ts'
import { httpStatus } from '../../../api/responses/error-status.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import type { Random } from '../../../lib/random.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { changedObjects } from '../../../manager/audit/audited-objects.ts'
import { type AuditedRequest, auditedProposer, doneRecord } from '../../../manager/audit/audited-proposer.ts'
import type { Proposer } from '../../../manager/store/types.ts'
import type { Recorder } from '../audit/recorder.ts'
import type { AuthorizedRequest, IncomingRequest, NamedRequest } from '../http/authorized-request.ts'
import { asksForRetry, readBody } from '../http/call.ts'
import type { ManagerState } from '../node-state.ts'
import { isRecorded, namedObjects, programOf, requestText } from './recorded-request.ts'

export type Outcome =
  /** `answered` includes an error status that an engine or the leader has sent. */
  { readonly kind: 'answered'; readonly status: number } | { readonly kind: 'thrown'; readonly error: unknown }

export interface TrailOptions {
  readonly recorder: Recorder
  readonly clock: Clock
  readonly random: Random
}

export class Trail {
  readonly #request: IncomingRequest & NamedRequest
  readonly #options: TrailOptions
  readonly #startMs: number
  #id: string | undefined
  #objects: readonly AuditedObject[] | undefined
  #program: string | undefined
  #audited: { readonly of: Proposer; readonly proposer: Proposer } | undefined
  #note = ''
  #hasRecord = false
  #isLeaders = false
  #omitsChanges = false

  constructor(request: IncomingRequest & NamedRequest, options: TrailOptions) {
    this.#request = request
    this.#options = options
    this.#startMs = options.clock.wallMs()
  }

  /** Sets the id of the audit record. Every attempt on every manager must use the same id, so that a retry adds no second record. */
  identify(id: string): void {
    this.#id = id
  }

  /**
   * Returns the proposer for the request's handler. It adds an audit record to the handler's transactions.
   * @param guard adds the checks of the caller's rights to a proposer. These checks run before the audit record is added.
   */
  proposer({ view, proposer }: ManagerState, guard = (audited: Proposer): Proposer => audited): Proposer {
    return {
      propose: async (transaction) => {
        if (this.#audited?.of !== proposer) this.#audited = { of: proposer, proposer: this.#audit({ view, proposer }) }
        try {
          return await guard(this.#omitsChanges ? proposer : this.#audited.proposer).propose(transaction)
        } catch (error) {
          this.#objects = changedObjects(view, transaction)
          throw error
        }
      },
    }
  }

  /** Sets the record's object, if the handler knows it more exactly than the request's path tells. */
  concerns(Kind: string, ID: string): void {
    this.#objects = [{ Kind, ID }]
  }

  /** Adds a word from the request's body to the record. The word must not contain a secret. */
  notes(word: string): void {
    this.#note = ` ${word}`
  }

  /** Adds the program of an exec to the record. `body` is the parsed body of the request that creates the exec. */
  runs(body: unknown): void {
    this.#program = programOf(body)
  }

  /** The request's transactions get no record. This is for a routine write that follows from a recorded request, such as a lease's renewal. */
  omitChanges(): void {
    this.#omitsChanges = true
  }

  /**
   * Records the request before it is executed.
   * @throws {CodedError} UNAVAILABLE without a quorum; the request must then not be executed
   */
  async commit(): Promise<void> {
    await this.#options.recorder.commit(this.#record(), this.#ownId())
    this.#hasRecord = true
  }

  /** Call this when the leader has answered and recorded the request, so that this node does not record it too. */
  recordedByLeader(): void {
    this.#isLeaders = true
  }

  end(outcome: Outcome): void {
    const status = outcome.kind === 'answered' ? outcome.status : httpStatus(outcome.error)
    if (this.#isLeaders || (status < 400 && this.#hasRecord) || this.#isRepeated(outcome)) return
    const isRefused = status === 401 || status === 403
    if (!this.#hasRecord && !isRecorded(this.#request, isRefused)) return
    if (outcome.kind === 'thrown' && this.#request.name.object === 'stack')
      this.#objects ??= [...namedObjects(this.#request), ...refusedObjects(outcome.error)]
    const Reason = outcome.kind === 'answered' ? `status ${status}` : reasonOf(outcome.error)
    const record: AuditRecord =
      status < 400 ? this.#record() : { ...this.#record(), Outcome: isRefused ? 'refused' : 'failed', Reason }
    const id = status < 400 ? this.#ownId() : `${this.#ownId()}.end`
    const { recorder } = this.#options
    // A request through a tunnel is recorded only in this node's file, because the manager that opened the tunnel commits the record.
    if (this.#request.via === 'tunnel') recorder.addToFile({ id, ...storedRecord(record) })
    else recorder.add(record, id)
  }

  /** Whether the manager that forwarded the request will retry it. */
  #isRepeated(outcome: Outcome): boolean {
    if (this.#request.via !== 'forwarded' || outcome.kind !== 'thrown') return false
    return asksForRetry(outcome.error) || errorCode(outcome.error) === 'PROPOSAL_UNKNOWN'
  }

  #audit({ view, proposer }: Pick<ManagerState, 'view' | 'proposer'>): Proposer {
    const { clock } = this.#options
    return auditedProposer(proposer, {
      request: this.#named(),
      view,
      clock,
      applied: () => {
        this.#hasRecord = true
        this.#objects = undefined
      },
    })
  }

  #record(): AuditRecord {
    const objects = this.#objects ?? namedObjects(this.#request)
    return { ...doneRecord(this.#named(), objects, this.#startMs), Program: this.#program }
  }

  #named(): AuditedRequest {
    const { caller, name } = this.#request
    return { id: this.#ownId(), caller, action: name.action, request: requestText(this.#request) + this.#note }
  }

  #ownId(): string {
    this.#id ??= this.#options.random.id()
    return this.#id
  }
}

/** Returns the object in a stack's plan that violated an rbac rule, if the error names one. */
function refusedObjects(error: unknown): readonly AuditedObject[] {
  if (!(error instanceof CodedError) || error.details.rule === undefined) return []
  const { kind, name } = error.details
  return typeof kind === 'string' && typeof name === 'string' ? [{ Kind: kind, Name: name }] : []
}

function reasonOf(error: unknown): string {
  const rule = error instanceof CodedError ? error.details.rule : undefined
  return typeof rule === 'string' ? rule : (errorCode(error) ?? 'INTERNAL')
}

/** If the request creates an exec, reads its body and adds the program to the audit record. Any other body stays unread. */
export async function readExecBody(
  { name, trail }: AuthorizedRequest,
  request: IncomingMessage,
): Promise<Buffer | undefined> {
  if (name.path !== '/containers/{id}/exec') return undefined
  const body = await readBody(request)
  trail.runs(tryJson(body.toString('utf8')))
  return body
}
