// `swarmctl backup password` changes the password of the repository and of the states in it. The slow work with passwords is done here, so
// that it does not block the leader.

import type { PasswordChangeJson, PasswordJson, PasswordRequest } from '../../../api/backups/json.ts'
import { earlierPasswords, newStateKeys, openStateIdentity } from '../../../api/backups/state-keys.ts'
import { errorCode } from '../../../lib/errors.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { askBackups } from './ask-backups.ts'
import { passwordOf } from './repository-flags.ts'
import { awaitRun } from './run.ts'

async function password(context: Context, flags: Flags): Promise<void> {
  const read = (): Promise<PasswordJson> => askBackups(context, 'GET', 'password')
  const present = await read()
  const Password = await passwordOf(context, flags, 'password-file', 'The old password')
  const NewPassword = await passwordOf(context, flags, 'new-password-file', 'The new password', true)
  const opening = await firstThatOpens(present.SealedIdentity, [Password, NewPassword])
  const earlier = await earlierPasswords({ sealedPasswords: present.SealedPasswords }, opening)
  const Keys = await newStateKeys(NewPassword, [Password, ...earlier])
  const body: PasswordRequest = { Password, NewPassword, Keys, Replaces: present.SealedIdentity }
  const { ID, OtherKeyIDs } = await askBackups<PasswordChangeJson>(context, 'POST', 'password', { body })
  context.stdout.write(
    'A backup now saves the cluster state with the new password. Keep the old password until it has succeeded.\n',
  )
  try {
    await awaitRun(context, ID)
  } finally {
    for (const id of OtherKeyIDs.map((one) => one.slice(0, 8)))
      context.stderr.write(
        `WARNING: the other key ${id} still opens the repository: if nobody needs its password, run "restic key remove ${id}"\n`,
      )
  }
  if ((await read()).HasReplacedKey)
    throw new CliError(
      'the new password works, but the old one still opens the repository; each backup tries to remove it',
    )
  context.stdout.write('The password is changed. The new one also opens earlier backups.\n')
}

/** The new password opens the identity if an earlier command was interrupted. */
async function firstThatOpens(sealedIdentity: string, passwords: readonly string[]): Promise<string> {
  for (const one of passwords) {
    try {
      await openStateIdentity(sealedIdentity, one)
      return one
    } catch (error) {
      if (errorCode(error) !== 'AGE_FILE_CLOSED') throw error
    }
  }
  throw new CliError(
    `the old password does not open the cluster's state. If it is lost, run "${PROGRAM} backup init" with one that opens the repository`,
  )
}

export const passwordCommand: Command = {
  name: 'password',
  usage: '[OPTIONS]',
  summary: "Change the repository's password, and keep the earlier backups recoverable",
  examples: '  swarmctl backup password --password-file key --new-password-file new-key',
  flags: [
    { name: 'new-password-file', type: textType, help: 'Read the new password from this file, instead of asking' },
    { name: 'password-file', type: textType, help: 'Read the old password from this file, instead of asking' },
  ],
  operands: { min: 0, max: 0 },
  run: password,
}
