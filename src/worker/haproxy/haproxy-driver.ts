// Loads a set of sites into one HAProxy. Routes go into the table, and certificates through a socket. It reloads only if a route needs a
// transport that it lacks, or if its listeners or scripts have changed.

import { appendFileSync, existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { DEFAULT_PROXY_SETTINGS, type ProxySettings } from '../../api/http/proxy-settings.ts'
import type { Site } from '../../api/http/site.ts'
import { inSlices, type Steps } from '../../lib/async/slices.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { ProxyFolders } from '../proxy/proxy-program.ts'
import { hostKey, put, TableFolder, textIn } from '../proxy/table-folder.ts'
import type { Frame, ProxyDriver, ProxyVersion } from '../proxy-driver.ts'
import { type CertificateEntry, certificateEntries } from './certificates.ts'
import { configFiles } from './config.ts'
import { CERTIFICATE_LIST, PROGRAM } from './config-words.ts'
import { certificatePath, HaproxyCommands, listText } from './haproxy-commands.ts'
import { proxyScripts } from './scripts.ts'
import { frameFile, type SiteFile, siteFile } from './site-table.ts'
import { digestOf, type Transport, USUAL_TRANSPORTS } from './transports.ts'

/** The folder of the sites, within the table. */
export const ROUTES = 'routes'
/** The script keeps this file open, and reads the sites again when it has grown. */
export const CHANGES_FILE = 'changes'
/** What HAProxy has last loaded. It is kept in a file, so that a restart of the worker needs no reload. */
const NOTE_FILE = 'loaded'

interface Loaded {
  /** of the configuration and the scripts */
  readonly digest: string
  readonly transports: readonly Transport[]
}

export class HaproxyDriver implements ProxyDriver {
  readonly #folders: ProxyFolders
  readonly #clock: Clock
  readonly #commands: HaproxyCommands
  readonly #program: TableFolder
  readonly #routes: TableFolder
  readonly #scripts = proxyScripts()
  readonly #files = new WeakMap<Site, SiteFile>()
  /** why HAProxy has refused a certificate, by the id of its entry */
  #refused = new Map<string, string>()
  /** the transports that the table may name; undefined: all that HAProxy has */
  #inUse: readonly Transport[] | undefined

  constructor(folders: ProxyFolders, clock: Clock) {
    this.#folders = folders
    this.#clock = clock
    this.#commands = new HaproxyCommands(folders)
    this.#program = new TableFolder(join(folders.table, PROGRAM), clock)
    this.#routes = new TableFolder(join(folders.table, ROUTES), clock)
  }

  /** Writes the files with which HAProxy starts. */
  async prepare(): Promise<void> {
    const program = this.#programFiles(USUAL_TRANSPORTS, DEFAULT_PROXY_SETTINGS)
    await this.#writeProgram(program, [])
    await this.#writeRoutes(new Map(), { thumbprint: '', settings: DEFAULT_PROXY_SETTINGS })
    this.#note({ digest: digestOfFiles(program), transports: USUAL_TRANSPORTS })
  }

  async apply(sites: readonly Site[], frame: Frame, signal: AbortSignal): Promise<string | undefined> {
    const files = await inSlices(this.#filesOf(sites), this.#clock)
    const needed = distinct([...USUAL_TRANSPORTS, ...[...files.values()].flatMap(({ transports }) => transports)])
    const entries = certificateEntries(sites)
    // One certificate that HAProxy refuses would keep it from starting, so only those that it has accepted are written.
    const served = await this.#serveCertificates(entries, signal)
    const loaded = JSON.parse(textIn(this.#folders.own, NOTE_FILE)!) as Loaded
    const lacksOne = needed.some(({ id }) => !loaded.transports.some((one) => one.id === id))
    const transports = lacksOne ? distinct([...(this.#inUse ?? loaded.transports), ...needed]) : loaded.transports
    const program = this.#programFiles(transports, frame.settings)
    await this.#writeProgram(program, served)
    const digest = digestOfFiles(program)
    if (digest !== loaded.digest) {
      // What HAProxy has is unknown until it answers.
      this.#note({ digest: '', transports: loaded.transports })
      await this.#commands.reload(signal)
      this.#note({ digest, transports })
    }
    this.#inUse = undefined
    await this.#writeRoutes(files, frame)
    await this.#commands.setTableVersion(statSync(join(this.#folders.table, CHANGES_FILE)).size, signal)
    this.#inUse = needed
    const refused = entries.find(({ id }) => this.#refused.has(id))
    return refused && `HAProxy refuses the certificate of ${refused.names[0]}: ${this.#refused.get(refused.id)}`
  }

  async version(signal: AbortSignal): Promise<ProxyVersion> {
    return { HAProxy: await this.#commands.version(signal) }
  }

  *#filesOf(sites: readonly Site[]): Steps<ReadonlyMap<string, SiteFile>> {
    const files = new Map<string, SiteFile>()
    for (const site of sites) {
      const file = this.#files.get(site) ?? siteFile(site)
      this.#files.set(site, file)
      files.set(site.host, file)
      yield
    }
    return files
  }

  /** Adds before it removes, so that a renewed name is never without a certificate. @returns the entries that HAProxy serves */
  async #serveCertificates(
    entries: readonly CertificateEntry[],
    signal: AbortSignal,
  ): Promise<readonly CertificateEntry[]> {
    const present = await this.#commands.certificates(signal)
    const refused = new Map<string, string>()
    for (const entry of entries.filter(({ id }) => !present.has(id))) {
      const reason = this.#refused.get(entry.id) ?? (await this.#commands.addCertificate(entry, signal))
      if (reason !== undefined) refused.set(entry.id, reason)
    }
    this.#refused = refused
    const wanted = new Set(entries.map(({ id }) => id))
    for (const id of present) if (!wanted.has(id)) await this.#commands.removeCertificate(id, signal)
    return entries.filter(({ id }) => !refused.has(id))
  }

  #programFiles(transports: readonly Transport[], settings: ProxySettings): ReadonlyMap<string, string> {
    return new Map([
      ...this.#scripts,
      ...configFiles({ ...settings, transports, hasIpv6: existsSync('/proc/net/if_inet6') }),
    ])
  }

  #writeProgram(program: ReadonlyMap<string, string>, served: readonly CertificateEntry[]): Promise<void> {
    const pems = served.map(({ id, pem }) => [certificatePath(id), pem] as const)
    return this.#program.write(new Map([...pems, [CERTIFICATE_LIST, listText(served)], ...program]))
  }

  async #writeRoutes(files: ReadonlyMap<string, SiteFile>, frame: Frame): Promise<void> {
    const sites = [...files].map(([host, { text }]) => [`sites/${hostKey(host)}`, text] as const)
    await this.#routes.write(new Map([['frame', frameFile(frame)], ...sites]))
    appendFileSync(join(this.#folders.table, CHANGES_FILE), '.')
  }

  #note(loaded: Loaded): void {
    put(this.#folders.own, NOTE_FILE, JSON.stringify(loaded))
  }
}

function digestOfFiles(files: ReadonlyMap<string, string>): string {
  return digestOf(JSON.stringify([...files]))
}

function distinct(transports: readonly Transport[]): readonly Transport[] {
  return [...new Map(transports.map((transport) => [transport.id, transport])).values()]
}
