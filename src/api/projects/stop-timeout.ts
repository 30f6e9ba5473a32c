// The limit of the `--timeout` with which Compose's commands stop containers. swarmctl and the managers both check it.

import { invalidArgument } from '../validation/refusal.ts'

export const MAX_STOP_SECONDS = 86_400

/** @param seconds empty if the request gives no time @throws {CodedError} INVALID_ARGUMENT */
export function graceMsOf(seconds: string): number | undefined {
  if (seconds === '') return undefined
  if (/^\d+$/.test(seconds) && Number(seconds) <= MAX_STOP_SECONDS) return Number(seconds) * 1000
  throw invalidArgument(`the timeout must be a number of seconds from 0 to ${MAX_STOP_SECONDS}`)
}
