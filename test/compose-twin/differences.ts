// How the commands of `swarmctl compose` may differ from Compose's, and why. `make docs` makes the table of
// docs/reference/compose-commands.md from this list, and the twin fails on any difference that no row allows.

import { code, type DocTables, table } from '../support/doc-tables.ts'
import {
  changedDependency,
  completedJob,
  deletedLeftover,
  droppedRerun,
  endedService,
  failedJob,
  failedService,
  foreignName,
  forgottenOption,
  keptVolume,
  missingDependency,
  missingService,
  mistypedName,
  otherProfiles,
  type Remedy,
  remainingDependent,
  type Step,
  sharedVolume,
  unknownDependent,
  untouchedDependent,
} from './allowances.ts'
import type { Command } from './commands.ts'
import type { Mismatch } from './facts.ts'
import type { Project } from './project.ts'

/** The twin does not reach a row that has neither `followUp` nor `allows`. */
export interface Difference {
  readonly commands: readonly string[]
  readonly text: string
  readonly reason: string
  /** The further commands with which Compose does what we do with this one. */
  readonly followUp?: (command: Command, project: Project) => readonly Command[]
  /** Undefined if this row does not allow the mismatch. */
  readonly allows?: (mismatch: Mismatch, step: Step) => Remedy | undefined
}

export const DIFFERENCES: readonly Difference[] = [
  {
    commands: ['up', 'start', 'restart'],
    text: '`up -d`, `start` and `restart` wait until the services run, like `--wait`, and exit with 1 if one fails. If only optional dependencies fail, they warn and exit with 0, unless you give `--wait`',
    reason: 'A script must learn that a service has failed',
    allows: failedService,
  },
  {
    commands: ['up', 'start', 'run'],
    text: 'A one-shot service that has completed runs again only if it has changed, or if `up` names it or has `--force-recreate`',
    reason: 'A migration or a restore must not run because its neighbours start',
    allows: completedJob,
  },
  {
    commands: ['up'],
    text: 'It first deploys what has changed. Only if that succeeds does it run a named one-shot service again, or replace unchanged containers for `--force-recreate`',
    reason: 'A failed release must not take the healthy services with it',
    allows: droppedRerun,
  },
  {
    commands: ['up', 'run'],
    text: 'An update of a service restarts none that depends on it with `restart: true`',
    reason: 'A release replaces only the tasks that have changed',
    allows: untouchedDependent,
  },
  {
    commands: ['up'],
    text: 'Without `-d`, Ctrl-C ends only the logs',
    reason: 'The services belong to the cluster, and outlive a terminal',
  },
  {
    commands: ['up'],
    text: 'It builds when Compose would, and also after `down`',
    reason: 'The nodes delete built images that no stack has',
  },
  {
    commands: ['up'],
    text: 'It sends your registry logins to the nodes',
    reason: 'Each node pulls its own images',
  },
  {
    commands: ['down'],
    text: "Without names, it also removes the file's services of other profiles",
    reason: 'They would run on without the services that they need',
    followUp: otherProfiles,
  },
  {
    commands: ['down', 'rm'],
    text: 'Without `-v`, the next `up` gives a service its anonymous volumes back',
    reason: 'Compose leaves them behind without a name, so a database starts empty',
    allows: keptVolume,
  },
  {
    commands: ['down', 'rm'],
    text: "`-v` deletes a service's anonymous volumes also after an update. `down -v` deletes those that an earlier `down` or `rm` has kept, too",
    reason: 'Compose leaves them behind, but its next `up` starts empty, and so must ours',
    allows: deletedLeftover,
  },
  {
    commands: ['down'],
    text: '`-v` keeps the volumes that hold the data of mounted folders',
    reason: 'Compose deletes no folder either',
  },
  {
    commands: ['down'],
    text: 'It keeps a network that a remaining service has, also a stopped one',
    reason: 'Compose removes it, and then cannot start that container again',
  },
  {
    commands: ['down'],
    text: "With a project's name alone, it removes only the services that you name, and `-v` deletes only their volumes. Compose also takes their dependents then",
    reason: '`-v` must not delete the data of a service that you have not named',
    allows: remainingDependent,
  },
  {
    commands: ['down'],
    text: 'With names, `-v` keeps each volume that another active service of the files mounts. Compose deletes it if that service has no container',
    reason: '`-v` must not delete the data of a service that you have not named',
    allows: sharedVolume,
  },
  {
    commands: ['stop', 'ps', 'logs'],
    text: "With a project's name alone, they refuse the name of a service that is not deployed",
    reason: 'A backup script must not go on after a typo in `stop`',
    allows: mistypedName,
  },
  {
    commands: ['stop', 'start', 'restart', 'kill', 'rm', 'down'],
    text: 'They take a deployed service that you name, even if the files lack it',
    reason: 'A service that has left the file needs a way to be stopped',
    allows: foreignName,
  },
  {
    commands: ['stop', 'start', 'kill'],
    text: 'They [stop and start whole services](projects.md#stop-and-start)',
    reason: 'The cluster would replace a single container',
  },
  {
    commands: ['start'],
    text: "If a service that you name is not deployed, or none of the files' services is, it starts nothing and exits with 1",
    reason: 'Compose exits with 0, although what you asked for does not run',
    allows: missingService,
  },
  {
    commands: ['start', 'run'],
    text: 'They run no one-shot service again that has failed. A server that has ended for good by its restart policy stays down too',
    reason: 'Only a release or `restart` repeats a failed migration',
    allows: failedJob,
  },
  {
    commands: ['start', 'restart'],
    text: 'They go on without a dependency that has been removed. Compose fails',
    reason: 'On a cluster, a dependency that is not deployed holds no service back',
    allows: missingDependency,
  },
  {
    commands: ['start', 'restart'],
    text: "With a project's name alone, they go on after an optional dependency has failed. Compose fails",
    reason: "The cluster knows `required: false`, which Compose's containers do not record",
    allows: forgottenOption,
  },
  {
    commands: ['rm'],
    text: 'Without `-s`, it removes the services that `stop` or `kill` has stopped, and none that has ended by itself',
    reason: 'The next `up` would run a completed one-shot service again',
    allows: endedService,
  },
  {
    commands: ['ps'],
    text: 'It names a container `shop_web.1`, has the field `Node`, and lacks `Command`, `Labels`, `Names` and `Publishers`',
    reason: 'It lists the tasks that the managers know, and asks no engine',
  },
  {
    commands: ['logs'],
    text: "It joins the tasks of [a replica's deployed version](logs.md#what-compose-logs-shows), and `--earlier` adds the others. A foreground `up` begins with that log. `attach: false` hides no service",
    reason: 'A replica has a new container after each crash or restart',
  },
  {
    commands: ['run'],
    text: 'While the service has a running or starting task, the command [lacks its `hostname`](run.md#compose-run)',
    reason: 'That name must lead to the server',
  },
  {
    commands: ['run'],
    text: 'It deploys the dependencies that are missing, and updates none that has changed',
    reason:
      'A one-off command, such as a nightly backup, must not replace the database. Compose even empties its anonymous volumes then',
    allows: changedDependency,
  },
  {
    commands: ['run'],
    text: 'It waits for a release that is under way, unless the service is deployed as the file has it. If that release fails, it warns and runs',
    reason: 'A stack has one release at a time',
  },
  {
    commands: ['run'],
    text: 'It always removes its container. If it is killed, an idle service `NAME-run-ID` may stay until `up --prune`',
    reason: 'The container is a task of the cluster',
  },
  {
    commands: ['run'],
    text: "It [lacks the service's anonymous volumes](run.md#swarmctl-run)",
    reason: 'They belong to the replicas',
  },
  {
    commands: ['run'],
    text: '`-v` with a path works only [on the manager that has it](run.md#compose-run--v)',
    reason: 'Other nodes do not have that path',
  },
  {
    commands: ['run'],
    text: 'Without a terminal, it prints its progress only after a failure',
    reason: 'Cron mails whatever a command prints',
  },
  {
    commands: ['restart'],
    text: 'It replaces the containers in a rolling update, each service after those that it depends on, and waits for migrations to complete',
    reason: 'A task starts only once',
  },
  {
    commands: ['restart'],
    text: "With a project's name alone, it restarts no dependent that has `restart: true`",
    reason: 'Only the files have that key',
    allows: unknownDependent,
  },
  {
    commands: ['restart'],
    text: 'It sends edited `files`, unless the service has other changes too. It names the [edits](project-files.md#edits) that it does not send',
    reason: 'The nodes have copies of these files',
  },
  {
    commands: ['exec', 'start', 'kill'],
    text: '`exec`, `start` and `kill -s` first name the edits that the container lacks, on standard error; `exec -T` does not',
    reason: 'Under Compose, the container would see them',
  },
  {
    commands: ['pull'],
    text: "It downloads nothing. It notes the registry's digests in `~/.docker/swarmctl/pulled`, for the next `up` on this machine",
    reason: 'The node of a task pulls its image',
  },
  {
    commands: ['build'],
    text: "It tags and pushes nothing. The next `up` on this machine repeats the build from the builder's cache, with the same `--build-arg` and `--ssh`, and deploys it. So it includes later edits. `compose up --no-build` does so too. The build is void once the file names another `image` for the service",
    reason: 'An image reaches the nodes with a release',
  },
  {
    commands: ['cp', 'top', 'kill'],
    text: '`cp`, `top` and `kill -s` are for admins',
    reason: 'They go to the engine of a node',
  },
  {
    commands: ['cp'],
    text: 'A copy to a path outside all volumes and [kept files](project-files.md#written-files) lasts only as long as the container, and `cp` says so',
    reason: 'A restart, or a stop and a start, makes a new container',
  },
  {
    commands: ['cp'],
    text: 'A container that has ended takes files only into a volume or bind mount, and is refused once its volume has moved',
    reason: 'No task would see the files',
  },
  {
    commands: ['cp'],
    text: 'Copies on this machine lose their setuid and setgid bits; devices and pipes are left out',
    reason: 'A container must not gain rights on this machine',
  },
  {
    commands: ['kill'],
    text: 'If the signal of `-s` ends a container, its restart policy applies',
    reason: 'The cluster cannot tell that from a crash',
  },
  {
    commands: ['version'],
    text: 'It names swarmctl',
    reason: 'It is another program',
  },
  {
    commands: ['config'],
    text: 'It prints the same values, some in a shorter form',
    reason: 'It has a loader of its own',
  },
  {
    commands: ['up', 'run', 'down', 'config'],
    text: '`--all-resources` is refused',
    reason: 'A project has only the networks and volumes that its services use',
  },
  {
    commands: ['up', 'build', 'pull'],
    text: '`--parallel` changes nothing, `--ansi always` adds no colours, and `--progress json` is refused',
    reason: '`update_config` says how many tasks change at once, and the progress is that of a release',
  },
]

export function differenceTables(): DocTables {
  const rows = DIFFERENCES.map(({ commands, text, reason }) => [commands.map(code).join(', '), text, reason])
  return { differences: table(['command', 'differs from Compose', 'why'], rows) }
}
