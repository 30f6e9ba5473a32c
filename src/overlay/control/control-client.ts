// Client of swarmd-net's control socket.

import { request } from 'node:http'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { type HttpAnswer, readAnswer, responseTo } from '../../lib/net/http-exchange.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { ControlCalls, VersionAnswer } from './control-protocol.ts'

/** Longest wait for swarmd-net's version. Without this limit, `swarm leave` would wait forever if swarmd-net hangs. */
export const ANSWER_TIMEOUT_MS = 15_000

interface Refusal {
  readonly Err?: string
  readonly Code?: string
  readonly Retryable?: boolean
}

/** @throws {CodedError} DATA_PLANE_DOWN (retryable) if swarmd-net does not answer; otherwise the error that swarmd-net returned */
export async function callControl<Name extends keyof ControlCalls>(
  socketPath: string,
  name: Name,
  body: ControlCalls[Name]['request'],
  signal?: AbortSignal,
): Promise<ControlCalls[Name]['answer']> {
  const { status, body: text } = await post(socketPath, `/Swarmctl.${name}`, JSON.stringify(body), signal)
  const answer = JSON.parse(text) as ControlCalls[Name]['answer'] & Refusal
  if (status !== 200) {
    throw new CodedError(answer.Code || 'DATA_PLANE_FAILED', answer.Err ?? `status ${status}`, {
      retryable: answer.Retryable ?? false,
    })
  }
  return answer
}

/** @throws {CodedError} DATA_PLANE_DOWN (retryable) if swarmd-net does not answer within ANSWER_TIMEOUT_MS */
export function askVersion(socketPath: string, clock: Clock, signal?: AbortSignal): Promise<VersionAnswer> {
  return withinTime(clock, ANSWER_TIMEOUT_MS, signal, (limited) => callControl(socketPath, 'Version', {}, limited))
}

async function post(
  socketPath: string,
  path: string,
  body: string,
  signal: AbortSignal | undefined,
): Promise<HttpAnswer> {
  const headers = { 'content-type': 'application/json' }
  try {
    const outgoing = request({ socketPath, path, method: 'POST', agent: false, headers, signal })
    return await readAnswer(await responseTo(outgoing, body), Number.POSITIVE_INFINITY)
  } catch (cause) {
    throw new CodedError('DATA_PLANE_DOWN', `swarmd-net does not answer: ${errorMessage(cause)}`, {
      retryable: true,
      cause,
    })
  }
}
