// Decides which requests the audit log records, and which parts of a request a record may contain.

import type { AuditedObject } from '../../../api/cluster/audit.ts'
import { isRecord } from '../../../api/specs/spec-equality.ts'
import type { IncomingRequest, NamedRequest } from '../http/authorized-request.ts'

/** The query parameters that an audit record may contain. Others may hold secrets, such as `buildargs` or a URL with a password. */
const KEPT_PARAMETERS: ReadonlySet<string> = new Set([
  'container',
  'force',
  'fromImage',
  'name',
  'names',
  'node',
  'path',
  'repo',
  'rollback',
  'signal',
  't',
  'tag',
])
/** POST requests that change nothing worth recording */
const IDLE = /^\/(?:containers|exec)\/.+\/(?:wait|resize)$/
const ENGINE_OBJECT = /^\/(container|volume)s\/(?!(?:create|prune|json)$)([^/]+)/

export function isRecorded(
  { caller, method, target, name }: IncomingRequest & NamedRequest,
  isRefused: boolean,
): boolean {
  // Clients ask for image digests in every deployment and continue after a refusal, so these requests are not recorded.
  if (method === 'GET' && target.path.startsWith('/distribution/')) return false
  if (isRefused) return true
  if (caller.as !== undefined) return name.object !== 'api'
  if (name.recorded !== undefined) return name.recorded
  return method !== 'GET' && method !== 'HEAD' && name.action !== 'read' && !IDLE.test(target.path)
}

export function requestText({ method, target: { path, search, query } }: IncomingRequest): string {
  const kept = search === '' ? [] : [...query].filter(([name, value]) => value !== '' && KEPT_PARAMETERS.has(name))
  const parameters = kept.map(([name, value]) => `${name}=${value.replace(/[%&]/g, encodeURIComponent)}`)
  return `${method} ${path}${kept.length > 0 ? `?${parameters.join('&')}` : ''}`
}

/** The object of a request for its audit record, under the name that the client has used. */
export function namedObjects({ name, id, target }: IncomingRequest & NamedRequest): readonly AuditedObject[] {
  if (name.object !== 'machine') return [{ Kind: name.object, Name: id || undefined }]
  const [, Kind, Name] = ENGINE_OBJECT.exec(target.path) ?? []
  return Kind === undefined ? [] : [{ Kind, Name }]
}

/** The program in a request that creates an exec. Only its first word counts, as clients may send a command line or `NAME=value`. */
export function programOf(body: unknown): string | undefined {
  // The engine ignores the case of a field's name, and takes the last of several.
  const command = isRecord(body)
    ? Object.entries(body).findLast(([name]) => name.toLowerCase() === 'cmd')?.[1]
    : undefined
  const first: unknown = Array.isArray(command) ? command[0] : command
  return typeof first === 'string' ? /[^\s=]+/.exec(first)?.[0] : undefined
}
