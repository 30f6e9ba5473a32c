// Talks to Caddy's admin API in a proxy's container, through a socket that Caddy opens in a folder among the task's files.

import { constants } from 'node:fs'
import { chown, mkdir, open, rename } from 'node:fs/promises'
import { request } from 'node:http'
import { basename, join } from 'node:path'
import { PROXY_FOLDER, PROXY_START_FILE } from '../../api/http/site.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { CodedError } from '../../lib/errors.ts'
import { responseTo } from '../../lib/net/http-exchange.ts'
import { LOG_FOLDER } from './caddy-access-log.ts'
import { ADMIN_SOCKET, START_CONFIG } from './caddy-config.ts'
import { PROBE_SOCKET, type Probe } from '../proxy/probe.ts'
import type { FileMount } from '../docker/container-body.ts'
import type { EngineSecurity } from '../docker/describe-engine.ts'
import type { TaskFiles } from '../docker/task-files.ts'

const FOLDER = 'proxy'
const O_PATH = 0o10000000
const TIMEOUT_MS = 60_000
/** Only the last MAX_ERROR characters of Caddy's answer are kept, because its errors name their cause last. */
const MAX_ERROR = 300
const MAX_ANSWER = 65_536
/** This setting for Caddy halves the time that Go's garbage collector takes, and costs about 20 MiB of memory. */
const FEWER_COLLECTIONS = 'GOGC=200'

/**
 * Adapts the spec of a proxy's container: adds a volume for the access log, sets GOGC unless the spec does, and removes the mount at
 * PROXY_FOLDER, because `proxyFolder` provides that mount.
 */
export function proxyContainerSpec(spec: ContainerSpec): ContainerSpec {
  const own = (spec.Mounts ?? []).filter(({ Target }) => Target !== PROXY_FOLDER && Target !== LOG_FOLDER)
  const { Env = [] } = spec
  return {
    ...spec,
    Env: Env.some((variable) => variable.startsWith('GOGC=')) ? Env : [...Env, FEWER_COLLECTIONS],
    Mounts: [...own, { Type: 'volume', Target: LOG_FOLDER }],
  }
}

export function proxyFolderOf(files: TaskFiles, taskId: string): string {
  return files.pathOf(taskId, FOLDER)
}

export async function proxyFolder(
  files: TaskFiles,
  taskId: string,
  { rootUid, rootGid }: EngineSecurity,
): Promise<FileMount> {
  const start = await files.put(taskId, PROXY_START_FILE, JSON.stringify(START_CONFIG))
  const source = proxyFolderOf(files, taskId)
  await mkdir(source, { recursive: true, mode: 0o700 })
  await rename(start, join(source, PROXY_START_FILE))
  await chown(source, rootUid, rootGid)
  return { source, target: PROXY_FOLDER, isWritable: true }
}

/** @throws {CodedError} PROXY_REFUSED with Caddy's reason; a system error while Caddy does not listen */
export async function loadConfig(files: TaskFiles, taskId: string, config: string, signal: AbortSignal): Promise<void> {
  await ask(files, taskId, { method: 'POST', path: '/load', body: config }, signal)
}

/** The top-level `@id` of Caddy's current configuration. @throws like `loadConfig` */
export async function loadedId(files: TaskFiles, taskId: string, signal: AbortSignal): Promise<string> {
  return (await ask(files, taskId, { method: 'GET', path: '/config/@id' }, signal)).replaceAll('"', '')
}

/** The version of Go that Caddy was built with; empty if its metrics lack it. @throws like `loadConfig` */
export async function goVersion(files: TaskFiles, taskId: string, signal: AbortSignal): Promise<string> {
  const metrics = await ask(files, taskId, { method: 'GET', path: '/metrics' }, signal)
  return /^go_info\{version="go(\d{1,3}(?:\.\d{1,3}){1,2})/m.exec(metrics)?.[1] ?? ''
}

/** The status of the answer to a trial request. */
export async function probe(
  files: TaskFiles,
  taskId: string,
  { host, path }: Pick<Probe, 'host' | 'path'>,
  signal: AbortSignal,
): Promise<number> {
  const socket = join(proxyFolderOf(files, taskId), PROBE_SOCKET)
  return (await exchange(socket, host, { method: 'GET', path }, signal)).status
}

interface Question {
  readonly method: string
  readonly path: string
  readonly body?: string
}

/** Sends a request to Caddy's admin API, and returns the answer. */
async function ask(files: TaskFiles, taskId: string, question: Question, signal: AbortSignal): Promise<string> {
  const socket = join(proxyFolderOf(files, taskId), ADMIN_SOCKET)
  const { status, text } = await exchange(socket, '127.0.0.1', question, signal)
  if (status !== 200) throw new CodedError('PROXY_REFUSED', text.slice(-MAX_ERROR))
  return text
}

async function exchange(
  socket: string,
  host: string,
  { method, path, body }: Question,
  signal: AbortSignal,
): Promise<{ readonly status: number; readonly text: string }> {
  // Open the socket's file without following symlinks: the container can write to the folder, and could plant a link to another socket of
  // the host. Connecting through the descriptor's path in /proc also avoids the length limit of socket paths.
  const file = await open(socket, O_PATH | constants.O_NOFOLLOW)
  try {
    if (!(await file.stat()).isSocket()) throw new CodedError('PROXY_REFUSED', `${basename(socket)} is not a socket`)
    const headers = { host, 'content-type': 'application/json' }
    const options = { socketPath: `/proc/self/fd/${file.fd}`, method, path, headers }
    const sent = request({ ...options, signal, agent: false, timeout: TIMEOUT_MS })
    sent.on('timeout', () => sent.destroy(new Error('Caddy does not answer')))
    const answer = await responseTo(sent, body)
    let text = ''
    for await (const chunk of answer.setEncoding('utf8')) text = `${text}${chunk as string}`.slice(-MAX_ANSWER)
    return { status: answer.statusCode ?? 0, text: text.trim() }
  } finally {
    await file.close()
  }
}
