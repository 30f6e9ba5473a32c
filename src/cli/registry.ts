// All groups and commands of swarmctl, with the names and summaries that `swarmctl --help` needs. The code of a command
// is imported only when that command runs.

import yargs, { type Argv } from 'yargs'
import type { Command } from './command.ts'
import type { Flag } from './line/flags.ts'

/** The headings of `swarmctl --help`, in their order. */
export const TOPICS = ['Deploy', 'Observe', 'Data', 'Machine', 'Access', 'Other'] as const
type Topic = (typeof TOPICS)[number]

export interface GroupEntry {
  readonly name: string
  readonly summary: string
  readonly topic: Topic
  load(): Promise<readonly Command[]>
  /** Loads only the group's `ls` command. For groups whose `ls` is used far more often than their other commands. */
  loadList?(): Promise<Command>
  /** Loads the flags that may precede the group's commands. Each command accepts them too. */
  loadFlags?(): Promise<readonly Flag[]>
  /** What to do instead of commands that users may expect in the group, by their names. */
  loadAdvice?(): Promise<Readonly<Record<string, string>>>
}

export interface TopEntry {
  readonly name: string
  readonly summary: string
  readonly topic: Topic
  load(): Promise<Command>
}

export const groups: readonly GroupEntry[] = [
  {
    name: 'backup',
    summary: 'Back up the cluster to a repository, and restore from it',
    topic: 'Data',
    load: async () => (await import('./commands/backup/commands.ts')).backupCommands,
    loadAdvice: async () => ({ create: 'use "swarmctl backup init" once, and then "swarmctl backup run"' }),
  },
  {
    name: 'cluster',
    summary: 'Set up and maintain the machines of a cluster over ssh',
    topic: 'Machine',
    load: async () => (await import('./commands/cluster/commands.ts')).clusterCommands,
  },
  {
    name: 'compose',
    summary: "Run a project with Docker Compose's commands",
    topic: 'Deploy',
    load: async () => (await import('./commands/compose/commands.ts')).composeCommands,
    loadFlags: async () => (await import('./commands/compose/flags.ts')).composeFlags,
    loadAdvice: async () => (await import('./commands/compose/commands.ts')).COMPOSE_ADVICE,
  },
  {
    name: 'config',
    summary: 'Manage Swarm configs',
    topic: 'Deploy',
    load: async () => (await import('./commands/payload.ts')).configCommands,
  },
  {
    name: 'context',
    summary: 'Choose a cluster, and manage remote access to it',
    topic: 'Access',
    load: async () => (await import('./commands/context.ts')).contextCommands,
  },
  {
    name: 'image',
    summary: 'Copy images to the nodes, without a registry',
    topic: 'Deploy',
    load: async () => (await import('./commands/image.ts')).imageCommands,
  },
  {
    name: 'job',
    summary: 'Run jobs and show their runs',
    topic: 'Deploy',
    load: async () => (await import('./commands/job.ts')).jobCommands,
  },
  {
    name: 'network',
    summary: 'Manage networks',
    topic: 'Deploy',
    load: async () => (await import('./commands/network.ts')).networkCommands,
  },
  {
    name: 'node',
    summary: 'Manage Swarm nodes',
    topic: 'Machine',
    load: async () => (await import('./commands/node.ts')).nodeCommands,
    loadList: async () => (await import('./commands/node-list.ts')).nodeListCommand,
  },
  {
    name: 'notify',
    summary: 'Send alerts to a chat, a phone or a webhook',
    topic: 'Observe',
    load: async () => (await import('./commands/notify.ts')).notifyCommands,
  },
  {
    name: 'route',
    summary: 'Show the HTTP routes of services',
    topic: 'Deploy',
    load: async () => (await import('./commands/route.ts')).routeCommands,
  },
  {
    name: 'secret',
    summary: 'Manage Swarm secrets',
    topic: 'Deploy',
    load: async () => (await import('./commands/payload.ts')).secretCommands,
  },
  {
    name: 'service',
    summary: 'Manage Swarm services',
    topic: 'Deploy',
    load: async () => (await import('./commands/service/commands.ts')).serviceCommands,
    loadList: async () => (await import('./commands/service/listing.ts')).serviceListCommand,
  },
  {
    name: 'stack',
    summary: 'Manage Swarm stacks',
    topic: 'Deploy',
    load: async () => (await import('./commands/stack/commands.ts')).stackCommands,
  },
  {
    name: 'swarm',
    summary: 'Manage Swarm',
    topic: 'Machine',
    load: async () => (await import('./commands/swarm/commands.ts')).swarmCommands,
    loadAdvice: async () => ({
      restore: 'use "swarmctl swarm init --from-backup FILE" for a file, or "swarmctl backup recover" for a repository',
    }),
  },
  {
    name: 'system',
    summary: 'Internal commands for connections over ssh',
    topic: 'Other',
    load: async () => [(await import('./commands/dial-stdio.ts')).dialStdioCommand],
  },
  {
    name: 'user',
    summary: 'Manage users and their roles',
    topic: 'Access',
    load: async () => (await import('./commands/user.ts')).userCommands,
  },
  {
    name: 'volume',
    summary: 'Manage the volumes of all nodes',
    topic: 'Data',
    load: async () => (await import('./commands/volume/commands.ts')).volumeCommands,
  },
]

export const topCommands: readonly TopEntry[] = [
  {
    name: 'audit',
    summary: 'Show who has changed what in the cluster',
    topic: 'Access',
    load: async () => (await import('./commands/audit.ts')).auditCommand,
  },
  {
    name: 'completion',
    summary: 'Generate the autocompletion script for the specified shell',
    topic: 'Other',
    load: async () => (await import('./commands/completion.ts')).completionCommand,
  },
  {
    name: 'down',
    summary: 'Remove a Compose project from the cluster, and keep its data',
    topic: 'Deploy',
    load: async () => (await import('./commands/up/commands.ts')).downCommand,
  },
  {
    name: 'exec',
    summary: 'Execute a command in a running task or container of any node',
    topic: 'Deploy',
    load: async () => (await import('./commands/exec.ts')).execCommand,
  },
  {
    name: 'export',
    summary: 'Write a project and its data into a folder that Docker Compose runs',
    topic: 'Data',
    load: async () => (await import('./commands/export/command.ts')).exportCommand,
  },
  {
    name: 'info',
    summary: 'Display system-wide information',
    topic: 'Machine',
    load: async () => (await import('./commands/info.ts')).infoCommand,
  },
  {
    name: 'logs',
    summary: 'Fetch the logs of a service or task',
    topic: 'Observe',
    load: async () => (await import('./commands/service/commands.ts')).logsCommand,
  },
  {
    name: 'port-forward',
    summary: 'Forward a local port to a task of a service',
    topic: 'Access',
    load: async () => (await import('./commands/port-forward.ts')).portForwardCommand,
  },
  {
    name: 'ps',
    summary: 'List containers of all nodes',
    topic: 'Observe',
    load: async () => (await import('./commands/containers.ts')).psCommand,
  },
  {
    name: 'run',
    summary: 'Run a one-off command in a new container of a service',
    topic: 'Deploy',
    load: async () => (await import('./commands/run.ts')).runCommand,
  },
  {
    name: 'stats',
    summary: 'Show the CPU, memory and traffic of services, stacks or nodes',
    topic: 'Observe',
    load: async () => (await import('./commands/stats/stats.ts')).statsCommand,
  },
  {
    name: 'status',
    summary: 'Show what is wrong now, and what to do',
    topic: 'Observe',
    load: async () => (await import('./commands/status/command.ts')).statusCommand,
  },
  {
    name: 'support-bundle',
    summary: 'Save the state of the node as an archive, without secrets',
    topic: 'Observe',
    load: async () => (await import('./commands/support-bundle.ts')).supportBundleCommand,
  },
  {
    name: 'ui',
    summary: 'Show the cluster in a web browser',
    topic: 'Observe',
    load: async () => (await import('./ui/command.ts')).uiCommand,
  },
  {
    name: 'up',
    summary: 'Run a Compose project on the cluster',
    topic: 'Deploy',
    load: async () => (await import('./commands/up/commands.ts')).upCommand,
  },
  {
    name: 'version',
    summary: 'Show the version information',
    topic: 'Other',
    load: async () => (await import('./commands/version.ts')).versionCommand,
  },
  {
    name: 'why',
    summary: 'Explain the state of a task, a service or a node',
    topic: 'Observe',
    load: async () => (await import('./commands/why.ts')).whyCommand,
  },
]

export type Found =
  | { readonly kind: 'nothing' }
  /** The words name a group, but none of its commands. */
  | { readonly kind: 'group'; readonly group: GroupEntry; readonly commands: readonly Command[] }
  /** The words name a command. `path` has the real names of its group and of the command, even if the user has typed aliases. */
  | { readonly kind: 'command'; readonly command: Command; readonly path: readonly string[] }

/** Finds a command by its name or alias, in yargs' tree of commands. Only the group that the user names is loaded. */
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
