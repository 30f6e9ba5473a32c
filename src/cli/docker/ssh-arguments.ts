// Turns an ssh address into a command line of ssh, like docker. All parts are quoted, so that ssh cannot read them as options, nor a shell
// as code.

import { type Login, sshWords } from './ssh-command.ts'
import type { SshTarget } from './ssh-url.ts'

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
 * Quotes one word for a POSIX shell, exactly where docker does. The user and the host are quoted too, because ssh inserts them into the
 * local command of a ProxyCommand. ssh also takes these quotes as a part of the name, so `shellText`, which quotes all that it does not know
 * as harmless, would lock out a user such as "jörg".
 */
function quoted(text: string): string {
  if (!/[\s;"'()$|&><`\\#{~*?[=]/.test(text)) return text
  return text.includes("'") ? `"${text.replace(/["\\`$]/g, '\\$&')}"` : `'${text}'`
}
