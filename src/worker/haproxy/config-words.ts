// The names and phrases that the sections of HAProxy's configuration share.

import { PROXY_FOLDER } from '../../api/http/site.ts'
import { TABLE_FOLDER } from '../proxy/proxy-program.ts'

/** The folder of the configuration and of the files that it names, within the table. */
export const PROGRAM = 'program'
export const PROGRAM_FOLDER = `${TABLE_FOLDER}/${PROGRAM}`
export const CERTIFICATE_LIST = 'certificates.list'
export const ADMIN_SOCKET = 'admin.sock'
/** The variable of the environment that makes a process the stand-in (haproxy.ts), and the socket that it opens last. */
export const STAND_IN = 'STAND_IN'
export const STAND_IN_SOCKET = 'stand-in.sock'
export const BCRYPT_SOCKET = 'bcrypt.sock'
/** A map with the one key `table`, whose value the worker raises after each change of the table. */
export const VERSION_MAP = 'version.map'

/** HAProxy has no value for "no limit" that a single request can take on. */
export const FOREVER = '24d'

/** A small device may need seconds for a handshake, and HAProxy has one limit for the connection and the handshake together. */
export const HANDSHAKE_TIMEOUT = 'timeout connect 10s'

/** The first lines of a section that passes bytes on to a task. */
export const TCP = `mode tcp
  no option http-drop-request-trailers
  timeout server-fin 1s`

/**
 * Options for a server that gets a PROXY header and HTTP/2. If a second request joins a connection before that header is sent, HAProxy
 * starts the handshake again, and both hang for ever. So each request has its own connection.
 */
export const UNSHARED = 'pool-max-conn 0 pool-conn-name txn.id32'

export function socket(name: string): string {
  return `unix@${PROXY_FOLDER}/${name}`
}

/** The condition that the request has this variable. */
export function found(name: string): string {
  return `{ var(txn.${name}) -m found }`
}

export function lines(all: readonly string[]): string {
  return all.join('\n  ')
}
