// Formats the nodes' log lines for one client: adds the timestamps and details that it asked for, and hides what it must not see.

import type { LogOrigin } from '../../../../api/logs/kept-logs.ts'
import { encodeFrame, type Frame, framesOf, lineStyler, STREAM, timeOfLine } from '../../../../api/logs/log-frames.ts'
import { KEPT_DETAILS } from '../../../../api/logs/log-headers.ts'
import type { LogOptions } from '../../../../api/logs/log-options.ts'
import type { Task } from '../../../../api/objects.ts'
import { maskedSecretIds } from '../../../../api/stacks/project-files.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { SecretMask } from '../../../../lib/text/secret-mask.ts'
import { seesEnvironment } from '../../../../manager/rbac/hidden-values.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { type Call, flagParameter } from '../../http/call.ts'
import type { KeptStream } from './kept-log-streams.ts'
import type { TimedLine } from './merge-logs.ts'

type Style = (frame: Frame, hasDetails: boolean) => TimedLine

const UNMASKABLE = 'lines are left out, because a secret of their task is removed and cannot be masked'

export class LogLines {
  readonly #call: Call
  readonly #view: StoreView
  readonly #isMultiplexed: boolean
  readonly #isMasked: boolean

  /** @throws {CodedError} FORBIDDEN */
  constructor(call: Call, view: StoreView, isMultiplexed: boolean) {
    this.#call = call
    this.#view = wholeView(view)
    this.#isMultiplexed = isMultiplexed
    this.#isMasked = flagParameter(call, 'masked')
    // Only deployers and admins get masked logs, because a comparison with the unmasked log shows which words are secrets.
    if (this.#isMasked && !seesEnvironment(call.rights))
      throw new CodedError('FORBIDDEN', 'masked logs need the role deployer')
  }

  /**
   * The log options to send to the nodes. Callers who may not see environment variables get no details from the engine, because the log
   * option `env` puts such variables into the details.
   */
  asked(options: LogOptions): LogOptions {
    return seesEnvironment(this.#call.rights) ? options : { ...options, details: false }
  }

  /** @throws {Error} if the log must be masked, and cannot be masked */
  async *ofTask(task: Task, chunks: AsyncIterable<Uint8Array>): AsyncIterable<readonly TimedLine[]> {
    const secretIds = maskedSecretIds(task.spec.ContainerSpec)
    const style = this.#styleOf(task.nodeId, { taskId: task.id, serviceId: task.serviceId, secretIds }, {})
    if (!style) throw new Error(UNMASKABLE)
    let hasDetails = false
    for await (const frames of framesOf(chunks)) {
      hasDetails ||= frames.some(({ stream }) => stream === STREAM.details)
      yield frames.filter(({ stream }) => stream !== STREAM.details).map((frame) => style(frame, hasDetails))
      if (this.#call.signal.aborted) return
    }
  }

  /** @throws {Error} after yielding all other lines, if some lines must be masked and cannot be */
  async *ofKept({ nodeId, read }: KeptStream): AsyncIterable<readonly TimedLine[]> {
    const hasDetails = flagParameter(this.#call, 'details') && seesEnvironment(this.#call.rights)
    const styles = new Map<LogOrigin, Style | undefined>()
    for await (const runs of read()) {
      yield runs.flatMap(({ origin, frames }) => {
        const names = { [KEPT_DETAILS.serviceName]: origin.serviceName, [KEPT_DETAILS.slot]: String(origin.slot) }
        if (!styles.has(origin)) styles.set(origin, this.#styleOf(nodeId, origin, names))
        const style = styles.get(origin)
        return style ? frames.map((frame) => style(frame, hasDetails)) : []
      })
      if (this.#call.signal.aborted) return
    }
    if ([...styles.values()].includes(undefined)) throw new Error(UNMASKABLE)
  }

  /**
   * Returns the function that formats a task's lines. Returns undefined if secrets must be masked, but one of the task's secrets is removed
   * or unknown.
   */
  #styleOf(
    nodeId: string,
    { taskId, serviceId, secretIds }: Pick<LogOrigin, 'taskId' | 'serviceId' | 'secretIds'>,
    names: Readonly<Record<string, string>>,
  ): Style | undefined {
    const mask = this.#isMasked ? this.#maskOf(secretIds) : undefined
    if (this.#isMasked && !mask) return undefined
    const ids = {
      'com.docker.swarm.node.id': nodeId,
      'com.docker.swarm.service.id': serviceId,
      'com.docker.swarm.task.id': taskId,
    }
    const timestamps = flagParameter(this.#call, 'timestamps')
    const details = flagParameter(this.#call, 'details') ? { ...ids, ...names } : undefined
    const styleLine = lineStyler({ timestamps, details })
    return ({ stream, payload }, hasDetails) => {
      const styled = styleLine(payload, hasDetails)
      const line = mask ? Buffer.from(mask.apply(styled.toString())) : styled
      return { timeUs: timeOfLine(payload), bytes: this.#isMultiplexed ? encodeFrame(stream, line) : line }
    }
  }

  /** Builds the mask for these secrets. The value of a secret that has a driver stays visible, because the managers do not store it. */
  #maskOf(secretIds: readonly string[] | undefined): SecretMask | undefined {
    const secrets = secretIds?.map((id) => this.#view.get('secret', id))
    if (!secrets || secrets.includes(undefined)) return undefined
    return new SecretMask(secrets.map((secret) => Buffer.from(secret?.spec.Data ?? '', 'base64').toString()))
  }
}
