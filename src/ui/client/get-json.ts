// Fetches one JSON answer from the server of `swarmctl ui`.

import { CodedError } from '../../lib/errors.ts'

export const ENDED = 'swarmctl ui does not answer. If it has ended, start it again and open its new address.'

/**
 * @param path relative to the page, such as `api/swarmd/status`
 * @throws {CodedError} PAGE_UNREACHABLE, or PAGE_REFUSED with the API's message
 */
export async function getJson<T>(path: string, signal: AbortSignal): Promise<T> {
  const response = await fetch(path, { signal }).catch(() => undefined)
  if (!response) throw new CodedError('PAGE_UNREACHABLE', ENDED)
  if (response.ok) return (await response.json()) as T
  const { message } = (await response.json().catch(() => ({}))) as { message?: string }
  throw new CodedError('PAGE_REFUSED', message ?? `The request has failed with status ${response.status}.`)
}

/** Fills a path of the API with values, so that a name cannot change the path: apiPath`/services/${name}`. */
export function apiPath(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return String.raw({ raw: parts }, ...values.map(encodeURIComponent))
}
