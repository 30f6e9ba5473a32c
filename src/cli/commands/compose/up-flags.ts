// Translates the flags of `swarmctl compose` into those of `swarmctl up`.

import { quote } from '../../../lib/go-text/fmt.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { withFlags } from './flags.ts'
import { isQuiet } from './global-flags.ts'
import { stopSeconds } from './stop-seconds.ts'

const RESOLVING: Readonly<Record<string, string | undefined>> = { always: 'always', never: 'never' }

/** Compose pulls with the user's login, and so do the nodes. */
export function upFlags(flags: Flags): Flags {
  const pull = flags.maybe('pull') ?? 'policy'
  if (!['always', 'missing', 'never', 'policy'].includes(pull))
    throw new CliError(`invalid --pull option ${quote(pull)}`)
  return withFlags(flags, {
    'resolve-image': RESOLVING[pull],
    'with-registry-auth': true,
    detach: false,
    // With --wait, Compose fails for every service that does not run.
    'spare-optional': !flags.on('wait'),
    'stop-seconds': stopSeconds(flags)?.toString(),
    timeout: `${flags.int('wait-timeout') ?? 0}s`,
    quiet: isQuiet(flags),
  })
}
