// Chooses what is installed on a host: a file of --package, or the programs of this swarmctl.

import { basename } from 'node:path'
import { errorCode, errorMessage } from '../../../../lib/errors.ts'
import { readFileWithin } from '../../../../lib/files/read-file.ts'
import { PACKAGE_VERSION, VERSION } from '../../../../lib/version.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, listType } from '../../../line/flags.ts'
import type { HostFacts } from '../hosts/host-facts.ts'
import { ownPrograms } from './own-programs.ts'

export const packageFlag: Flag = {
  name: 'package',
  type: listType,
  help: 'Install this .deb, .rpm or .tar.gz of "make package"; one for each kind of host',
  shownDefault: 'the version of this swarmctl',
}

export interface HostPackage {
  /** the name of the file that the host installs */
  readonly name: string
  /** what `swarmd --version` prints afterwards; undefined for a file of --package */
  readonly version: string | undefined
  readonly bytes: readonly Uint8Array[]
  /** Set if `bytes` are not the package yet, but programs that the host must pack. */
  readonly packFor?: { readonly architecture: string; readonly packageVersion: string }
}

export interface PackageFile {
  readonly path: string
  readonly packager: HostFacts['packager']
  /** undefined if the file's name does not tell */
  readonly architecture: string | undefined
}

type Host = Pick<HostFacts, 'login' | 'architecture' | 'packager'>

const MAX_PACKAGE_BYTES = 512 * 1024 * 1024
const FORMATS = [
  { ending: '.deb', packager: 'apt', magic: '213c617263683e' },
  { ending: '.rpm', packager: 'rpm', magic: 'edabeedb' },
  { ending: '.tar.gz', packager: 'none', magic: '1f8b' },
] as const

/**
 * Reads the packages for all hosts, so that a missing one stops the command before a host is changed.
 * @returns a function that gives the package of one of these hosts
 * @throws {CliError}
 */
export async function choosePackages(
  context: Context,
  flags: Flags,
  hosts: readonly Host[],
): Promise<(host: Host) => HostPackage> {
  const files = packageFiles(flags)
  const platformOf = ({ architecture, packager }: Host): string => `${architecture} ${packager}`
  const packages = new Map<string, HostPackage>()
  for (const host of hosts) {
    if (packages.has(platformOf(host))) continue
    packages.set(platformOf(host), files.length > 0 ? readPackage(files, host) : await ownPackage(context, host))
  }
  return (host) => packages.get(platformOf(host))!
}

/** @throws {CliError} if a file of --package has an unknown ending */
export function packageFiles(flags: Flags): readonly PackageFile[] {
  return flags.list(packageFlag.name).map((path) => {
    const format = FORMATS.find(({ ending }) => path.endsWith(ending))
    if (!format) throw new CliError(`invalid --package ${JSON.stringify(path)}: expected a .deb, .rpm or .tar.gz file`)
    const name = basename(path)
    const architecture = /amd64|x86_64/.test(name) ? 'amd64' : /arm64|aarch64/.test(name) ? 'arm64' : undefined
    return { path, packager: format.packager, architecture }
  })
}

/** A host gets a file of its own package manager, or else the archive. */
export function fileFor(files: readonly PackageFile[], host: Host): PackageFile | undefined {
  const fitting = files.filter(({ architecture = host.architecture }) => architecture === host.architecture)
  return (
    fitting.find(({ packager }) => packager === host.packager) ?? fitting.find(({ packager }) => packager === 'none')
  )
}

export function noFileText({ login, architecture, packager }: Host): string {
  const { ending } = FORMATS.find((format) => format.packager === packager)!
  return `${login}: no --package fits it: add a ${ending} file for ${architecture}`
}

function readPackage(files: readonly PackageFile[], host: Host): HostPackage {
  const file = fileFor(files, host)
  if (!file) throw new CliError(noFileText(host))
  let bytes: Buffer
  try {
    bytes = readFileWithin(file.path, MAX_PACKAGE_BYTES)
  } catch (error) {
    throw new CliError(
      `--package ${file.path}: ${errorCode(error) === 'ENOENT' ? 'no such file' : errorMessage(error)}`,
    )
  }
  const { ending, magic } = FORMATS.find(({ packager }) => packager === file.packager)!
  if (!bytes.toString('hex', 0, 8).startsWith(magic)) {
    throw new CliError(`--package ${file.path}: this is no ${ending} file; "make package" builds one`)
  }
  return { name: basename(file.path).replace(/[^\w.+~-]/g, '_'), version: undefined, bytes: [bytes] }
}

async function ownPackage(context: Context, { architecture, packager }: Host): Promise<HostPackage> {
  const bytes = await ownPrograms(context, architecture)
  if (packager !== 'apt')
    return { name: `swarmctl-${PACKAGE_VERSION}-linux-${architecture}.tar.gz`, version: VERSION, bytes }
  const packFor = { architecture, packageVersion: PACKAGE_VERSION }
  return { name: `swarmctl_${PACKAGE_VERSION}_${architecture}.deb`, version: VERSION, bytes, packFor }
}
