// Finds a command by its name or alias, in yargs' tree of commands. Only the group that the user names is loaded.

import yargs, { type Argv } from 'yargs'
import type { Command } from './command.ts'
import { type GroupEntry, groups, topCommands } from './registry.ts'

export type Found =
  | { readonly kind: 'nothing' }
  /** The words name a group, but none of its commands. */
  | { readonly kind: 'group'; readonly group: GroupEntry; readonly commands: readonly Command[] }
  /** The words name a command. `path` has the real names of its group and of the command, even if the user has typed aliases. */
  | { readonly kind: 'command'; readonly command: Command; readonly path: readonly string[] }

export async function findCommand(words: readonly string[]): Promise<Found> {
  let found: Found = { kind: 'nothing' }
  // '/' is passed as the folder, because yargs would otherwise ask for the working directory, which may have been removed.
  const tree = yargs([], '/').help(false).version(false).detectLocale(false).fail(false)
  for (const { name, load } of topCommands) {
    tree.command(name, false, {}, async () => {
      found = { kind: 'command', command: await load(), path: [name] }
    })
  }
  for (const group of groups) {
    tree.command(group.name, false, async (branch: Argv) => {
      const commands = words[1] === 'ls' && group.loadList ? [await group.loadList()] : await group.load()
      found = { kind: 'group', group, commands }
      for (const command of commands) {
        branch.command([command.name, ...(command.aliases ?? [])], false, {}, () => {
          found = { kind: 'command', command, path: [group.name, command.name] }
        })
      }
    })
  }
  // yargs would skip flags, but for Docker a flag ends the name of a command.
  const firstFlag = words.findIndex((word) => word.startsWith('-'))
  await tree.parseAsync(firstFlag < 0 ? words : words.slice(0, firstFlag))
  return found
}
