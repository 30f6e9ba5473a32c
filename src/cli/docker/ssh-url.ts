// Parses an address ssh://[user@]host[:port][/SOCKET], like docker.

import { CliError } from '../line/cli-error.ts'
import type { Login } from './ssh-command.ts'

export interface SshTarget extends Login {
  /** The daemon's socket on the remote machine. If this is '' or '/', the remote swarmctl selects the daemon. */
  readonly path: string
}

/** @throws {CliError} with docker's text */
export function parseSshUrl(url: string): SshTarget {
  const [, authority = '', path = '', query, fragment] =
    /^ssh:\/\/([^/?#]*)([^?#]*)(?:\?([^#]*))?(?:#(.*))?$/s.exec(url) ?? []
  if (hasControls(url)) throw invalid('net/url: invalid control character in URL')
  const at = authority.lastIndexOf('@')
  const credentials = authority.slice(0, Math.max(at, 0))
  if (credentials.includes(':')) throw invalid('plain-text password is not supported')
  const [, six, name = '', port = ''] = /^(?:\[([^\]]*)\]|([^:]*))(?::(\d*))?$/.exec(authority.slice(at + 1)) ?? []
  const host = six ?? name
  if (host === '') throw invalid('hostname is empty')
  if (query) throw invalid(`query parameters are not allowed: ${JSON.stringify(query)}`)
  if (fragment) throw invalid(`fragments are not allowed: ${JSON.stringify(fragment)}`)
  return { user: decode(credentials), host: decode(host), port, path: decode(path) }
}

function decode(text: string): string {
  let decoded: string
  try {
    decoded = decodeURIComponent(text)
  } catch {
    throw invalid(`invalid URL escape in ${JSON.stringify(text)}`)
  }
  if (hasControls(decoded)) throw invalid(`control character in ${JSON.stringify(decoded)}`)
  return decoded
}

function hasControls(text: string): boolean {
  return /\p{Cc}/u.test(text)
}

function invalid(why: string): CliError {
  return new CliError(`Failed to initialize: ssh host connection is not valid: invalid SSH URL: ${why}`)
}
