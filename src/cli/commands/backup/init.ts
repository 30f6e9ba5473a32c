// `swarmctl backup init` sets the repository for the cluster's backups, and `swarmctl backup off` ends them.

import type { NodeProblemJson, RepositoryJson, RepositoryRequest } from '../../../api/backups/json.ts'
import { backendOf } from '../../../api/backups/repository-access.ts'
import { newStateKeys } from '../../../api/backups/state-keys.ts'
import { BACKUPS } from '../../../api/settings/backups.ts'
import type { Command, Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { WHICH_BACKUP } from '../which-backup.ts'
import { askBackups } from './ask-backups.ts'
import { folderLines } from './folder-lines.ts'
import { leftOutText } from './left-out-text.ts'
import { REPOSITORY_FLAGS, readRepositoryFlags } from './repository-flags.ts'

async function init(context: Context, flags: Flags, [address = '']: readonly string[]): Promise<void> {
  const Access = await readRepositoryFlags(context, flags, address, true)
  const body: RepositoryRequest = { Access, Keys: await newStateKeys(Access.password) }
  const answer = await askBackups<RepositoryJson>(context, 'POST', 'repository', { body })
  const { Address, IsNew, NextRunAt, HasOtherPassword, Problems, LeftOut, Folders = [] } = answer
  const next = NextRunAt ? `The next backup is at ${NextRunAt.slice(0, 19)}Z` : 'No backup is scheduled'
  context.stdout.write(
    context.pasteable(`${IsNew ? 'Created the' : 'Opened the existing'} repository ${Address}.
Keep the password and the store's credentials outside the cluster: a recovery needs them.
${next}; "${PROGRAM} backup run" makes one now.\n`),
  )
  if (Folders.length > 0)
    context.stdout.write(
      `Besides the volumes, backups include these folders and files; a service's label ${BACKUPS.binds.label}=false leaves its own out:
${folderLines(Folders).join('\n')}\n`,
    )
  context.stderr.write(leftOutText(LeftOut))
  if (HasOtherPassword)
    context.stderr.write(
      `WARNING: if this is a new password, keep the old one: "${PROGRAM} backup recover" needs it as --old-password-file to open earlier backups\n`,
    )
  for (const { Node, Message } of Problems)
    context.stderr.write(`WARNING: node ${Node} cannot back up its volumes: ${Message}\n`)
  if (backendOf(Access.address) === 'folder')
    context.stderr.write("WARNING: a folder on a node's own disk is lost with that node: mount other storage there\n")
}

async function off(context: Context): Promise<void> {
  const problems = await askBackups<readonly NodeProblemJson[]>(context, 'DELETE', 'repository')
  context.stdout.write('Backups are off. The repository keeps its snapshots.\n')
  for (const { Node, Message } of problems)
    context.stderr.write(
      `WARNING: node ${Node} may still have local copies for backups (${Message}): run this command again later\n`,
    )
}

export const initCommand: Command = {
  name: 'init',
  usage: '[OPTIONS] REPOSITORY',
  summary: 'Set the restic repository for daily backups, or change its credentials',
  seeAlso: WHICH_BACKUP,
  examples: `  swarmctl backup init s3:https://s3.example.com/shop \\
    --password-file key --env-file s3.env
  swarmctl backup init sftp:backup@store.example.com:/srv/shop \\
    --password-file key --ssh-key id_ed25519

  # A folder that every node has mounted
  swarmctl backup init /mnt/nas/shop --password-file key`,
  flags: REPOSITORY_FLAGS,
  operands: { min: 1, max: 1 },
  run: init,
}

export const offCommand: Command = {
  name: 'off',
  usage: '',
  summary: 'Stop making backups, and keep the repository as it is',
  examples: '  swarmctl backup off',
  flags: [],
  operands: { min: 0, max: 0 },
  run: off,
}
