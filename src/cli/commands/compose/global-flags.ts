// Compose's global flags about output, names and unused objects. Each is applied, has no effect on the command, or is refused.

import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flag, type Flags, intType, switchType, textType } from '../../line/flags.ts'

export const outputFlags: readonly Flag[] = [
  { name: 'ansi', type: textType, help: 'With "never", print no control characters' },
  { name: 'progress', type: textType, help: 'Show the progress as "auto", "tty", "plain" or "quiet"' },
  { name: 'parallel', type: intType, help: '', isHidden: true },
  { name: 'all-resources', type: switchType, help: '', isHidden: true },
  { name: 'compatibility', type: switchType, help: '', isHidden: true },
]

const VALUES = { ansi: ['auto', 'always', 'never'], progress: ['auto', 'tty', 'plain', 'quiet', 'none'] }

/** The switches that would change the result of some commands under Compose. */
const REFUSED = [
  {
    flag: 'all-resources',
    commands: ['config', 'down', 'run', 'up'],
    advice: 'leave it out, because a project has only the networks and volumes that its services use',
  },
  {
    flag: 'compatibility',
    commands: ['run', 'up'],
    advice: 'leave it out, because `deploy` applies anyway. For a name such as PROJECT_SERVICE_1, set `container_name`',
  },
]

/** The commands that pass the terminal on to a container. */
const ATTACHING = ['exec', 'run']

/** The context in which the command runs with these flags. @throws {CliError} */
export function withGlobalFlags(context: Context, flags: Flags, command: string): Context {
  for (const [name, values] of Object.entries(VALUES))
    if (flags.text(name) !== '' && !values.includes(flags.text(name)))
      throw new CliError(`unsupported --${name} value ${quote(flags.text(name))}: use ${values.join(', ')}`)
  const refused = REFUSED.find(({ flag, commands }) => flags.on(flag) && commands.includes(command))
  if (refused) throw new CliError(`--${refused.flag} does not work on a cluster: ${refused.advice}`)
  if (flags.text('ansi') !== 'never' && flags.text('progress') !== 'plain') return context
  const stdout = ATTACHING.includes(command) ? context.stdout : asPipe(context.stdout)
  return Object.create(context, { stdout: { value: stdout }, stderr: { value: asPipe(context.stderr) } }) as Context
}

export function isQuiet(flags: Flags): boolean {
  return flags.on('quiet') || ['quiet', 'none'].includes(flags.text('progress'))
}

function asPipe<T extends { readonly isTTY?: boolean }>(stream: T): T {
  return new Proxy(stream, { get: (target, key) => (key === 'isTTY' ? false : Reflect.get(target, key)) })
}
