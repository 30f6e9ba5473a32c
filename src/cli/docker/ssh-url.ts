// Turns an address ssh://[user@]host[:port][/SOCKET] into a command line of ssh, like docker. All parts are quoted, so
// that ssh cannot read them as options, nor a shell as code.

import { CliError } from '../line/cli-error.ts'
import { type Login, sshWords } from './ssh-command.ts'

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

/** The arguments of `ssh`. They run `swarmctl system dial-stdio` on the remote machine. */
export function sshArguments(target: SshTarget, options: readonly string[] = []): readonly string[] {
  const named = target.path.replaceAll('/', '') === '' ? [] : [`--host=unix://${target.path}`]
  const command = ['swarmctl', ...named, 'system', 'dial-stdio'].map(quoted).join(' ')
  return sshWords(quotedLogin(target), ['ConnectTimeout=30', ...options], command)
}

export function quotedLogin({ user, host, port }: SshTarget): Login {
  return { user: quoted(user), host: quoted(host), port }
}

/**
 * Quotes one word for a POSIX shell. The user and the host are quoted too, because ssh inserts them into the local
 * command of a ProxyCommand.
 */
function quoted(text: string): string {
  if (!/[\s;"'()$|&><`\\#{~*?[=]/.test(text)) return text
  return text.includes("'") ? `"${text.replace(/["\\`$]/g, '\\$&')}"` : `'${text}'`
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
