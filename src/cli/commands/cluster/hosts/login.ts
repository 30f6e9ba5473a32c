// An ssh login: [USER@]HOST[:PORT]. HOST may be an alias of the user's ssh configuration.

import { isIPv6 } from 'node:net'
import { SWARMD_SOCKET } from '../../../docker/address.ts'
import type { Login } from '../../../docker/ssh-command.ts'
import { CliError } from '../../../line/cli-error.ts'

/** Logins also come from the cluster. No part may look like an option to ssh, or like code to the shell of a ProxyCommand. */
const LOGIN = /^(?:(\w[\w.@-]{0,127})@)?(?:\[([\da-fA-F:.]{2,45})\]|(\w[\w.+-]{0,252}))(?::(\d{1,5}))?$/

/** Also accepts a leading `ssh://`, and an IPv6 address without brackets if no port follows. */
export function parseLogin(text: string): Login | undefined {
  const bare = text.replace(/^ssh:\/\//, '').replace(/[^@]+$/, (host) => (isIPv6(host) ? `[${host}]` : host))
  const [match, user = '', six, name = '', port = ''] = LOGIN.exec(bare) ?? []
  if (match === undefined || (port !== '' && (Number(port) < 1 || Number(port) > 65535))) return undefined
  return { user, host: six ?? name, port }
}

/** @throws {CliError} */
export function requireLogin(text: string): Login {
  const login = parseLogin(text)
  if (login) return login
  throw new CliError(`invalid host ${JSON.stringify(text)}: expected [USER@]HOST[:PORT], such as root@192.168.1.11`)
}

export function loginText({ user, host, port }: Login): string {
  return `${user && `${user}@`}${host.includes(':') ? `[${host}]` : host}${port && `:${port}`}`
}

/** The address of the host's swarmd for a context. It names the socket, because the docker CLI would otherwise reach the engine. */
export function daemonAddress(login: string): string {
  return `ssh://${login}${SWARMD_SOCKET}`
}

/** The login in the address of a daemon; undefined unless that is an ssh address. */
export function loginOfAddress(address: string): Login | undefined {
  const [, authority] = /^ssh:\/\/([^/]+)/.exec(address) ?? []
  return authority === undefined ? undefined : parseLogin(authority)
}
