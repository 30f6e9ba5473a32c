// Loads a set of sites into one Caddy. A reload disturbs the clients of all routes, so sites are written to the table (table-files.ts).
// Caddy reloads only if it lacks a chain (chains.ts), or if something outside the table has changed. So the configuration, the chains and
// the note must stay byte for byte those of 0.9.0: any difference would reload every Caddy in an upgrade, and again in a rollback.

import type { Site } from '../../api/http/site.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { otherNames } from '../proxy/certificate-names.ts'
import type { ProxyContainer } from '../proxy/proxy-program.ts'
import { put, TableFolder, textIn } from '../proxy/table-folder.ts'
import type { Frame, ProxyDriver, ProxyVersion } from '../proxy-driver.ts'
import { loadConfig, loadedId } from './caddy-admin.ts'
import { caddyConfig } from './caddy-config.ts'
import { type Chain, hashOf } from './chains.ts'
import { COMMON_SITE } from './common-site.ts'
import { delayConnections } from './delay-connections.ts'
import { type TableFiles, tableFiles } from './table-files.ts'

/** The secret in the URL at which Caddy gets its certificates. */
export const SECRET_FILE = 'table-secret'
/** What the worker has last loaded into Caddy. It is kept in a file, so that it survives a restart of the worker. */
const NOTE_FILE = 'loaded'
/** How long unused files in the table's `links/` folder are kept. A request in progress may just have read an entry that refers to one. */
const LINGER_MS = 60_000
const NO_TABLE = `the proxy keeps its last ones, because an older swarmd has started it without a table: run "swarmctl service update --force ${PROXY_SERVICE}"`

interface Loaded {
  /** a hash of the configuration without its chains; empty if it is unknown */
  readonly frame: string
  readonly chains: readonly Chain[]
}

export class ProxyLoader implements ProxyDriver {
  readonly #container: ProxyContainer
  readonly #table: TableFolder
  readonly #tables = new WeakMap<Site, TableFiles>()
  #loaded: Loaded | undefined
  /** the chains that entries of the table may refer to */
  #inUse: readonly Chain[] = []

  constructor(container: ProxyContainer) {
    this.#container = container
    const { folders, clock } = container
    this.#table = new TableFolder(folders.table, clock, (path) => (path.startsWith('links/') ? LINGER_MS : 0))
  }

  async apply(sites: readonly Site[], frame: Frame, signal: AbortSignal): Promise<undefined> {
    const secret = textIn(this.#container.folders.own, SECRET_FILE)
    if (secret === undefined) throw new CodedError('PROXY_REFUSED', NO_TABLE)
    this.#loaded ??= await this.#recall(signal)
    const inTable = [...sites, ...otherNames(sites)]
    const tables = inTable.map((site) => this.#tableOf(site))
    const needed = distinct(tables.flatMap(({ chains }) => chains))
    const configWith = (chains: readonly Chain[]): object => caddyConfig(inTable, frame, { chains, secret })
    const hash = hashOf(JSON.stringify(configWith([])))
    const known = new Set(this.#loaded.chains.map(({ id }) => id))
    if (hash !== this.#loaded.frame || needed.some(({ id }) => !known.has(id))) {
      const chains = distinct([...this.#tableOf(COMMON_SITE).chains, ...this.#inUse, ...needed])
      await this.#load({ frame: hash, chains }, configWith(chains), signal)
    }
    this.#inUse = distinct([...this.#inUse, ...needed])
    await this.#table.write(new Map(tables.flatMap(({ files }) => [...files])))
    this.#inUse = needed
  }

  async version(): Promise<ProxyVersion> {
    return {}
  }

  async #load(loaded: Loaded, config: object, signal: AbortSignal): Promise<void> {
    const { folders, sandbox, clock, log } = this.#container
    // Without `form`, a worker of 0.9.0 would take this Caddy for one that cannot read the table.
    const note = JSON.stringify({ form: 'table', ...loaded })
    const before = this.#loaded
    // Caddy's configuration is unknown until it answers: it may load the new one even if its answer is lost.
    this.#loaded = undefined
    try {
      await delayConnections({ clock, log, sandbox: await sandbox(), signal }, () =>
        loadConfig(folders, JSON.stringify({ '@id': hashOf(note), ...config }), signal),
      )
    } catch (error) {
      if (errorCode(error) === 'PROXY_REFUSED') this.#loaded = before
      throw error
    }
    put(folders.own, NOTE_FILE, note)
    this.#loaded = loaded
  }

  /** Finds out what an earlier swarmd has loaded into Caddy: reads the stored note, and checks that Caddy still has that configuration. */
  async #recall(signal: AbortSignal): Promise<Loaded> {
    const { folders } = this.#container
    const note = textIn(folders.own, NOTE_FILE)
    const id = await loadedId(folders, signal)
    if (note === undefined) return { frame: '', chains: [] }
    const loaded = JSON.parse(note) as Loaded
    this.#inUse = loaded.chains
    return id === hashOf(note) ? loaded : { ...loaded, frame: '' }
  }

  #tableOf(site: Site): TableFiles {
    const table = this.#tables.get(site) ?? tableFiles(site)
    this.#tables.set(site, table)
    return table
  }
}

function distinct(chains: readonly Chain[]): readonly Chain[] {
  return [...new Map(chains.map((chain) => [chain.id, chain])).values()]
}
