// The five ways in which tests damage a file.

import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

export const DAMAGES = ['missing', 'empty', 'cut short', 'a wrong byte', 'older'] as const
export type Damage = (typeof DAMAGES)[number]

/**
 * @param older the file's content at an earlier time; undefined if it did not exist
 * @param share where the file is cut or changed, from 0 to 1
 */
export async function damageFile(path: string, damage: Damage, older: Buffer | undefined, share = 0.5): Promise<void> {
  const bytes = await readFile(path)
  const at = Math.min(Math.floor(bytes.length * share), bytes.length - 1)
  const left: Readonly<Record<Damage, Uint8Array | undefined>> = {
    missing: undefined,
    empty: new Uint8Array(),
    'cut short': bytes.subarray(0, at),
    'a wrong byte': bytes.map((byte, offset) => (offset === at ? byte ^ 0x15 : byte)),
    older,
  }
  const content = left[damage]
  await (content ? writeFile(path, content) : rm(path))
}

/** The contents of all files below `directory`, by their relative paths. */
export async function filesBelow(directory: string): Promise<ReadonlyMap<string, Buffer>> {
  const files = new Map<string, Buffer>()
  for (const name of (await readdir(directory, { recursive: true })).sort())
    if ((await stat(join(directory, name))).isFile()) files.set(name, await readFile(join(directory, name)))
  return files
}
