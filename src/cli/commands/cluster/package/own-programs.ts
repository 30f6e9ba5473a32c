// Packs the programs beside this swarmctl, their installer and Node.js for a host. The programs are JavaScript, so a client on any system
// has all but Node.js itself.

import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { tarOf } from '../../../../lib/encoding/write-tar.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type NodeRelease, nodeArchive } from './node-archive.ts'

/** The texts of packaging/ and of the installer's scripts by their paths, as JSON; scripts/bundle.mjs defines this constant. */
declare const SWARMCTL_PACKAGING: string | undefined

const BUNDLES = ['swarmctl.mjs', 'swarmd.mjs', 'swarmd-net.mjs']
/** the license texts and the package's bill of materials */
const NOTICES = [...BUNDLES.map((name) => `${name}.LEGAL.txt`), 'package-with-node.txt']
/** The package's bill has all their entries, so a copy of the client without them can still install. */
const BILLS = BUNDLES.map((name) => name.replace('.mjs', '.cdx.json'))
const MANUAL = ['swarmctl.1', 'swarmd.8', 'swarmd-net.8', 'completion.bash', 'completion.zsh', 'completion.fish']
const ADDONS: Readonly<Record<string, string>> = { amd64: 'classic-level-x64.node', arm64: 'classic-level-arm64.node' }

/**
 * Returns two gzipped tar archives, which `tar --ignore-zeros` reads as one. Both have the top folder `package`: the first holds the files
 * of a release's archive, the second `bin/node` and Node's `LICENSE`.
 * @throws {CliError}
 */
export async function ownPrograms(context: Context, architecture: string): Promise<readonly Uint8Array[]> {
  if (typeof SWARMCTL_PACKAGING !== 'string') throw new CliError('this build has no installer: run dist/swarmctl.mjs')
  const addon = ADDONS[architecture]
  if (addon === undefined) throw new CliError(`there is no swarmd for ${architecture}: hosts must be amd64 or arm64`)
  const texts = JSON.parse(SWARMCTL_PACKAGING) as Readonly<Record<string, string>>
  const folder = dirname(realpathSync(import.meta.filename))
  const bills = BILLS.filter((name) => existsSync(join(folder, name)))
  const names = [...BUNDLES, ...NOTICES, ...bills, ...MANUAL.map((name) => `${name}.txt`), addon]
  const files = [
    ...Object.entries(texts).map(([path, text]) => ({ name: `package/${path}`, data: Buffer.from(text) })),
    ...names.map((name) => ({ name: `package/dist/${name}`, data: readOwn(folder, name) })),
  ]
  const release = JSON.parse(texts['packaging/node.json'] ?? '') as NodeRelease
  const node = await nodeArchive(context, release, architecture, folder)
  return [gzipSync(tarOf(files, context.clock.wallMs()), { level: 1 }), node]
}

function readOwn(folder: string, name: string): Buffer {
  try {
    return readFileSync(join(folder, name))
  } catch (error) {
    throw new CliError(`this swarmctl is incomplete: ${errorMessage(error)}. Install it again, or use --package`)
  }
}
