// The flags that `stack deploy` and `stack rollback` share.

import { LIMITS } from '../../../../api/limits.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, listType, noWaitFlag, positiveDurationType, textType } from '../../../line/flags.ts'
import type { WaitOptions } from '../wait.ts'

export const leaveVolumeFlag: Flag = {
  name: 'leave-volume',
  type: listType,
  help: 'Let a service go on without the data of this volume, which is kept',
}

export const detachFlag: Flag = noWaitFlag('the stack services to converge')

export const messageFlag: Flag = {
  name: 'message',
  short: 'm',
  type: textType,
  help: 'Describe the release in "stack history"',
}

export const timeoutFlag: Flag = {
  name: 'timeout',
  type: positiveDurationType,
  help: 'Give up waiting after this time; the deployment goes on (0 = wait as long as it takes)',
  shownDefault: '0s',
}

export interface ReleaseFlags extends WaitOptions {
  readonly detach: boolean
  readonly message: string
  /** replaces the grace period of the tasks that the release stops; only `swarmctl compose` has it */
  readonly stopSeconds?: number | undefined
  /** how long the release's new tasks may fail their health checks; only `up` has it */
  readonly firstStartMs?: number | undefined
}

/** @throws {CliError} */
export function releaseFlags(flags: Flags): ReleaseFlags {
  // Line breaks become spaces, because users pass commit messages here, and the history shows one line for each release.
  const message = flags.text('message').trim().replace(/\s+/g, ' ')
  const most = LIMITS.releaseMessageCharacters
  if (message.length > most) throw new CliError(`--message is too long: ${message.length} characters, ${most} at most`)
  const firstStartNs = flags.duration('first-start')
  return {
    detach: flags.on('detach'),
    quiet: flags.on('quiet'),
    timeoutMs: (flags.duration('timeout') ?? 0) / 1e6,
    message,
    optional: flags.list('optional-services'),
    stopSeconds: flags.int('stop-seconds'),
    firstStartMs: firstStartNs && Math.ceil(firstStartNs / 1e6),
  }
}
