// The backup of the cluster's state before a rollout. The managers keep the file and the client keeps its key, so nobody has to type a
// passphrase, and neither side alone reveals the cluster's secrets.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { RolloutKind } from '../../../../api/cluster/rollout.ts'
import type { SwarmJson } from '../../../../api/responses/docker-json.ts'
import { CLUSTER } from '../../../../api/settings/cluster.ts'
import { newAgeKey, openAgeFile } from '../../../../lib/crypto/age-file.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { makeFolderDurably, writeFileDurably } from '../../../../lib/files/durable-file.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { fetchBackup } from '../../swarm/backup.ts'
import { type HostShell, upload } from '../hosts/host-shell.ts'
import { inParallel } from '../hosts/in-parallel.ts'

export const BACKUP_FOLDER = '/var/backups/swarmctl'
/** of each kind, so that reboots do not displace the backup from before an upgrade */
const KEPT_BACKUPS = 10

interface Key {
  readonly recipient: string
  readonly identity?: string
  /** for the user */
  readonly place: string
}

export interface BackupOptions {
  readonly swarm: SwarmJson
  readonly kind: RolloutKind
  /** the present time, in a form that sorts */
  readonly timestamp: string
  readonly managers: readonly HostShell[]
}

/** @returns a text that says where the backup and its key are @throws {CliError} */
export async function firstBackup(
  context: Context,
  { swarm, kind, timestamp, managers }: BackupOptions,
): Promise<string> {
  const key = await backupKey(context, swarm)
  const sealed = await fetchBackup(await context.client(), key.recipient)
  if (key.identity !== undefined) await openAgeFile(sealed, key.identity)
  const path = `${BACKUP_FOLDER}/before-${kind}-${timestamp}.age`
  await inParallel(managers, async (shell) => {
    await shell.run(`install -d -m 700 ${BACKUP_FOLDER}`)
    await upload(shell, path, [sealed])
    await shell.run(`sync ${path} ${BACKUP_FOLDER}
ls ${BACKUP_FOLDER}/before-${kind}-*.age | grep -vxF ${path} | head -n -${KEPT_BACKUPS - 1} | xargs rm -f`)
  })
  return `${path} on each manager; its key is ${key.place}`
}

/** A cluster with scheduled backups has a key that its owner guards already. Any other gets one on this machine. */
async function backupKey({ config }: Context, { ID, Spec }: SwarmJson): Promise<Key> {
  const { label } = CLUSTER.backupRecipient
  const recipient = Spec.Labels?.[label]
  if (recipient) return { recipient, place: `that of ${label}` }
  const folder = join(config.directory, 'swarmctl', 'backup-keys')
  const place = join(folder, `${ID.replace(/\W/g, '_')}.key`)
  try {
    if (!existsSync(place)) {
      const key = await newAgeKey()
      await makeFolderDurably(folder, 0o700)
      await writeFileDurably(place, `# public key: ${key.recipient}\n${key.identity}\n`, 0o600)
    }
    const text = readFileSync(place, 'utf8')
    const [stored, identity] = [/\bage1\w+/.exec(text)?.[0], /^AGE-SECRET-KEY-1\w+/m.exec(text)?.[0]]
    if (stored && identity) return { recipient: stored, identity, place }
  } catch (error) {
    throw new CliError(`cannot keep the backup's key in ${place}: ${errorMessage(error)}`)
  }
  throw new CliError(`${place} is no key file of age: move it away, and a new key is made`)
}
