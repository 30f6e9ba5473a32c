// These flags stand apart from backup-file.ts, so that the commands of a stack start without loading its ciphers.

import { type Flag, textType } from '../line/flags.ts'

/** Flags that name the file with the key of a backup. Without these flags, swarmctl asks for the passphrase. */
export const openFlags: readonly Flag[] = [
  {
    name: 'identity',
    short: 'i',
    type: textType,
    help: 'Open the backup with the age key in this file (AGE-SECRET-KEY-1…)',
  },
  {
    name: 'passphrase-file',
    type: textType,
    help: 'Open the backup with the passphrase, or unlock key, in this file',
  },
]
