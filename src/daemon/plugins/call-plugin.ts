// Sends one request to a Docker plugin, over its socket or address.

import { readFile } from 'node:fs/promises'
import { type RequestOptions, request } from 'node:http'
import { request as requestTls } from 'node:https'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { readAnswer, responseTo } from '../../lib/net/http-exchange.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { asObject, asText } from '../engine/engine-json.ts'
import type { PluginAddress } from './find-plugin.ts'

const MEDIA_TYPE = 'application/vnd.docker.plugins.v1.2+json'
const TIMEOUT_MS = 10_000
/** Size limit of a plugin's answer: about three times the largest valid one, which is a secret of 500 KiB in base64. */
const MAX_ANSWER_BYTES = 2 * 1024 * 1024
const MAX_ERROR_CHARACTERS = 500

export interface PluginCallOptions {
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly timeoutMs?: number
}

/** @throws {CodedError} PLUGIN_UNREACHABLE (retryable), PLUGIN_ERROR */
export async function callPlugin(
  plugin: PluginAddress,
  path: string,
  body: unknown,
  { clock, signal, timeoutMs = TIMEOUT_MS }: PluginCallOptions,
): Promise<unknown> {
  const over = new AbortController()
  const timer = clock.setTimer(timeoutMs, () => over.abort(new Error(`no answer within ${timeoutMs / 1000} s`)))
  try {
    const outgoing = (plugin.url.startsWith('https:') ? requestTls : request)({
      ...(await transportOf(plugin)),
      method: 'POST',
      path,
      headers: { host: 'plugin', accept: MEDIA_TYPE, 'content-type': MEDIA_TYPE },
      agent: false,
      signal: AbortSignal.any([signal, over.signal]),
    })
    const { status, body: text } = await readAnswer(await responseTo(outgoing, JSON.stringify(body)), MAX_ANSWER_BYTES)
    const answer = tryJson(text)
    if (status !== 200) throw pluginError(asText(asObject(answer).Err) || `${path} answers ${status}: ${text.trim()}`)
    if (answer === undefined) throw pluginError(`${path} answered with invalid JSON`)
    return answer
  } catch (error) {
    if (error instanceof CodedError) throw error
    const cause = over.signal.aborted ? over.signal.reason : error
    throw new CodedError('PLUGIN_UNREACHABLE', `cannot reach ${plugin.url}: ${errorMessage(cause)}`, {
      retryable: true,
      cause,
    })
  } finally {
    timer.cancel()
  }
}

/** Creates an error with the plugin's message. The message is shortened, because it is logged for every task that the plugin refuses. */
export function pluginError(message: string): CodedError {
  const isLong = message.length > MAX_ERROR_CHARACTERS
  return new CodedError('PLUGIN_ERROR', isLong ? `${message.slice(0, MAX_ERROR_CHARACTERS)}…` : message)
}

async function transportOf({ url, tls }: PluginAddress): Promise<RequestOptions> {
  if (url.startsWith('unix://')) return { socketPath: url.slice('unix://'.length) }
  const { hostname, port, protocol } = new URL(url.replace(/^tcp:/, 'http:'))
  const host = hostname.replace(/^\[(.*)\]$/, '$1')
  const address = { host, port: Number(port || (protocol === 'https:' ? 443 : 80)) }
  if (protocol !== 'https:') return address
  const fileOf = async (path = '') => (path === '' ? undefined : await readFile(path))
  const [ca, cert, key] = await Promise.all([tls?.caFile, tls?.certFile, tls?.keyFile].map(fileOf))
  return {
    ...address,
    ...(ca && { ca }),
    ...(cert && { cert }),
    ...(key && { key }),
    rejectUnauthorized: tls?.insecure !== true,
  } as RequestOptions
}
