// Talks to Caddy's admin API in a proxy's container.

import { join } from 'node:path'
import { CodedError } from '../../lib/errors.ts'
import type { ProxyFolders } from '../proxy/proxy-program.ts'
import { exchange, type Question } from '../proxy/proxy-sockets.ts'
import { ADMIN_SOCKET } from './caddy-config.ts'

/** Only the last MAX_ERROR characters of Caddy's answer are kept, because its errors name their cause last. */
const MAX_ERROR = 300

/** @throws {CodedError} PROXY_REFUSED with Caddy's reason; a system error while Caddy does not listen */
export async function loadConfig(folders: ProxyFolders, config: string, signal: AbortSignal): Promise<void> {
  await ask(folders, { method: 'POST', path: '/load', body: config }, signal)
}

/** The top-level `@id` of Caddy's current configuration. @throws like `loadConfig` */
export async function loadedId(folders: ProxyFolders, signal: AbortSignal): Promise<string> {
  return (await ask(folders, { method: 'GET', path: '/config/@id' }, signal)).replaceAll('"', '')
}

async function ask({ sockets }: ProxyFolders, question: Omit<Question, 'host'>, signal: AbortSignal): Promise<string> {
  const { status, text } = await exchange(join(sockets, ADMIN_SOCKET), { ...question, host: '127.0.0.1' }, signal)
  if (status !== 200) throw new CodedError('PROXY_REFUSED', text.slice(-MAX_ERROR))
  return text
}
