// Runs system tools in the host's network namespace. If a tool is not installed, the result has an error status; nothing is thrown.

import { errorCode, errorMessage } from '../../lib/errors.ts'
import { Commands } from './commands.ts'
import type { CommandResult } from './launcher.ts'

/** Runs a program with this standard input, and returns its exit status and output. Never rejects. */
export type Command = (argv: readonly string[], input?: string) => Promise<CommandResult>

const NOT_STARTED = 127

/** @param hostNamespace path of the host's network namespace; empty: this process's own */
export function hostCommand(hostNamespace: string): Command {
  return onHost(new Commands({ dataPlane: '', host: hostNamespace }))
}

export function onHost(commands: Commands): Command {
  return async ([program = '', ...args], input) => {
    try {
      return await commands.host(program, args, input)
    } catch (error) {
      return { status: NOT_STARTED, stdout: '', stderr: `${errorCode(error) ?? ''} ${errorMessage(error)}`.trim() }
    }
  }
}
