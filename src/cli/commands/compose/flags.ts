// The flags of `swarmctl compose`, which are Docker Compose's.

import type { Command } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flag, Flags, intType, listType, switchType, textType } from '../../line/flags.ts'
import { projectFlags } from '../up/project-flags.ts'
import { outputFlags, withGlobalFlags } from './global-flags.ts'

export const switchFlag = (name: string, help: string, short?: string): Flag => ({
  name,
  type: switchType,
  help,
  ...(short && { short }),
})

/** Flags that change nothing here, as `name` or `name/letter`. A name that ends in = takes a value. */
export function accepted(...names: readonly string[]): readonly Flag[] {
  return names.map((text) => {
    const [, name = '', takesValue, short] = /^([\w-]+)(=)?(?:\/(\w))?$/.exec(text) ?? []
    return { name, type: takesValue ? listType : switchType, help: '', isHidden: true, ...(short && { short }) }
  })
}

/** The same advice for each of these names. */
export const each = (names: string, advice: string): Record<string, string> =>
  Object.fromEntries(names.split(' ').map((name) => [name, advice]))

export const SERVICES = { usage: '[OPTIONS] [SERVICE...]', operands: { min: 0, max: undefined } } as const

export const indexFlag: Flag = { name: 'index', type: intType, help: 'Number of the replica' }
export const buildFlag = switchFlag('build', 'Build the images, also those that exist')
export const noDepsFlag = switchFlag('no-deps', 'Leave out the services that these depend on')
export const pullFlag: Flag = { name: 'pull', type: textType, help: 'Ask the registry ("always", "missing", "never")' }

/** The flags before the command. */
export const composeFlags: readonly Flag[] = [
  ...projectFlags,
  { name: 'profile', type: listType, help: 'Enable the services of this profile ("*" for all)' },
  { name: 'project-directory', type: textType, help: 'Folder of the project (default: that of the first file)' },
  switchFlag('dry-run', 'Show what "up" would do, and change nothing'),
  ...outputFlags,
]

export interface ComposeCommand extends Command {
  /** what to do instead of Compose's other flags, by their names as `accepted` takes them */
  readonly instead?: Readonly<Record<string, string>>
  /** whether --dry-run is possible, or needless because the command changes nothing */
  readonly hasDryRun?: true
}

/**
 * Adds the global flags of `swarmctl compose` without their short forms, which the command may need. Refuses flags that do not apply to a
 * cluster.
 */
export function composeCommand({ instead = {}, hasDryRun, ...command }: ComposeCommand): Command {
  const refused = Object.entries(instead).map(([name, advice]) => ({ flag: accepted(name)[0]!, advice }))
  const inherited = composeFlags
    .filter(({ name }) => !command.flags.some((own) => own.name === name))
    .map(({ short: _, ...flag }) => ({ ...flag, isHidden: true }) as const)
  return {
    ...command,
    flags: [...command.flags, ...refused.map(({ flag }) => flag), ...inherited],
    run: async (context, flags, operands) => {
      const found = refused.find(({ flag }) => flags.changed(flag.name) && flags.text(flag.name) !== 'false')
      if (found) throw new CliError(`--${found.flag.name} does not work on a cluster: ${found.advice}`)
      if (flags.on('dry-run') && !hasDryRun) throw new CliError('--dry-run works only with up: leave it out')
      await command.run(withGlobalFlags(context, flags, command.name), flags, operands)
    },
  }
}

/** `given` with other values; `undefined` removes a flag. */
export function withFlags(given: Flags, values: Readonly<Record<string, string | boolean | undefined>>): Flags {
  const all = new Map(given.names().map((name) => [name, given.list(name)]))
  for (const [name, value] of Object.entries(values)) {
    if (value === undefined) all.delete(name)
    else all.set(name, [String(value)])
  }
  return new Flags(all)
}
