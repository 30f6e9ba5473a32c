// Client of swarmd-net's control socket.

import { request } from 'node:http'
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
export async function askVersion(socketPath: string, clock: Clock, signal?: AbortSignal): Promise<VersionAnswer> {
  const late = new AbortController()
  const abort = (): void => late.abort()
  const timer = clock.setTimer(ANSWER_TIMEOUT_MS, abort)
  // `AbortSignal.any` would leak memory here (see `sleep`), because this function runs before each change of the desired state and `signal`
  // lives as long as swarmd.
  if (signal?.aborted) abort()
  signal?.addEventListener('abort', abort)
  try {
    return await callControl(socketPath, 'Version', {}, late.signal)
  } finally {
    timer.cancel()
    signal?.removeEventListener('abort', abort)
  }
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
