// A small client for the few requests that swarmd-net sends to the Docker Engine. The requests name no API version, so each engine answers
// in its own version. The library dockerode is not used because it would add 3 MiB to a process that runs on every node.

import { type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { json } from 'node:stream/consumers'
import { CodedError } from '../../lib/errors.ts'
import { responseTo } from '../../lib/net/http-exchange.ts'

export type EngineLocation = { readonly socketPath: string } | { readonly host: string; readonly port: number }

/** The fields that are read from GET /networks. */
export interface ListedNetwork {
  readonly Id: string
  readonly Name: string
  readonly Driver: string
  readonly Internal: boolean
  readonly Labels: Readonly<Record<string, string>> | null
  readonly Options: Readonly<Record<string, string>> | null
  readonly IPAM: { readonly Config: readonly { readonly Subnet?: string }[] | null }
}

/** The fields that are read from a container's settings for one network. */
export interface EndpointSettings {
  readonly NetworkID: string
  readonly EndpointID: string
  readonly MacAddress: string
  readonly IPAddress: string
  readonly GlobalIPv6Address: string
  readonly IPAMConfig?: { readonly IPv4Address?: string; readonly IPv6Address?: string } | null
  readonly DriverOpts?: Readonly<Record<string, string>> | null
  readonly Aliases?: readonly string[] | null
  /** Only engines with API version 1.44 or later send this field. */
  readonly DNSNames?: readonly string[] | null
  readonly Links?: readonly string[] | null
}

type Filters = Readonly<Record<string, readonly string[]>>

export function filtered(path: string, filters: Filters): string {
  return `${path}${path.includes('?') ? '&' : '?'}filters=${encodeURIComponent(JSON.stringify(filters))}`
}

/**
 * Sends a GET request to the engine and returns the parsed answer, or `undefined` if the engine answers with status 404.
 * @throws {CodedError} ENGINE_ERROR; system errors
 */
export async function askEngine<T>(engine: EngineLocation, path: string, signal: AbortSignal): Promise<T | undefined> {
  const response = await open(engine, path, signal)
  return response && ((await json(response)) as T)
}

/** Resolves when the event stream is open. The stream ends when the engine stops. Throws the same errors as `askEngine`. */
export async function engineEvents(
  engine: EngineLocation,
  filters: Filters,
  listener: (event: unknown) => void,
  signal: AbortSignal,
): Promise<{ readonly ended: Promise<void> }> {
  const input = await open(engine, filtered('/events', filters), signal)
  if (!input) throw new CodedError('ENGINE_ERROR', 'the Docker Engine has no events')
  createInterface({ input })
    .on('error', () => {}) // the stream closes, which ends the events
    .on('line', (line) => {
      try {
        listener(JSON.parse(line))
      } catch (error) {
        input.destroy(error instanceof Error ? error : undefined)
      }
    })
  return { ended: new Promise((resolve) => input.once('close', resolve)) }
}

async function open(engine: EngineLocation, path: string, signal: AbortSignal): Promise<IncomingMessage | undefined> {
  const response = await responseTo(request({ ...engine, path, signal, agent: false }))
  if (response.statusCode === 200) return response
  response.destroy()
  if (response.statusCode === 404) return undefined
  throw new CodedError('ENGINE_ERROR', `the Docker Engine answered ${path} with status ${response.statusCode}`)
}
