// Loads a set of sites into one proxy. A reload disturbs the clients of all routes, so sites are written to the table (table-files.ts).
// Caddy reloads only if it lacks a chain (chains.ts), or if something outside the table has changed.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import type { Site } from '../../api/http/site.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { ProxyAccess } from '../executor.ts'
import { caddyConfig } from './caddy-config.ts'
import type { Dialect } from './caddy-routes.ts'
import { type Chain, hashOf } from './chains.ts'
import { COMMON_SITE } from './common-site.ts'
import { withProbeSites } from '../proxy/probe.ts'
import { otherNames, type TableFiles, tableFiles } from './table-files.ts'

/** The parts of a proxy's configuration that belong to no site: the thumbprint of the ACME account's key, and the proxy's settings. */
export interface Frame {
  readonly thumbprint: string
  readonly settings: ProxySettings
}

/** How a proxy gets its sites: from the lookup table, or else as part of its configuration, written for a certain version of Caddy. */
type Form = 'table' | Dialect

interface Loaded {
  readonly form: Form
  /** a hash of the configuration without its chains; empty if it is unknown */
  readonly frame: string
  readonly chains: readonly Chain[]
}

/**
 * For each form, the older form to try if Caddy refuses the configuration with an error that matches `refusal`. The admin API does not show
 * Caddy's version, so only the error text reveals that Caddy is too old.
 */
const OLDER: Partial<Record<Form, { readonly refusal: RegExp; readonly form: Form }>> = {
  table: { refusal: /unknown (?:field|module|try policy)|module not registered/, form: 'current' },
  current: {
    refusal:
      /unknown field \W+(?:named_routes|stream_close_delay|proxy_protocol|trusted_proxies|client_ip|fallback_policy|versions|ca\b)|\.(?:client_ip|proxy_protocol|intercept|invoke)\b/,
    form: '2.6',
  },
}

export class ProxyLoader {
  readonly #access: ProxyAccess
  readonly #tables = new WeakMap<Site, TableFiles>()
  #loaded: Loaded | undefined
  /** the chains that entries of the table may refer to */
  #inUse: readonly Chain[] = []

  constructor(access: ProxyAccess) {
    this.#access = access
  }

  get dialect(): Dialect {
    return this.#loaded?.form === '2.6' ? '2.6' : 'current'
  }

  /** Whether the proxy runs without the lookup table. Such a proxy writes no access log. */
  get lacksTable(): boolean {
    return this.#loaded !== undefined && this.#loaded.form !== 'table'
  }

  /** Makes the proxy serve these sites. If Caddy refuses the configuration, nothing changes. Calls must not overlap. */
  async apply(sites: readonly Site[], frame: Frame, signal: AbortSignal): Promise<void> {
    this.#loaded ??= await this.#recall(signal)
    await this.#applyAs(this.#loaded.form, withProbeSites(sites), frame, signal)
  }

  async #applyAs(form: Form, sites: readonly Site[], frame: Frame, signal: AbortSignal): Promise<void> {
    const { folder } = this.#access
    const { thumbprint, settings } = frame
    const inTable = form === 'table' ? [...sites, ...otherNames(sites)] : []
    const tables = inTable.map((site) => this.#tableOf(site))
    const needed = distinct(tables.flatMap(({ chains }) => chains))
    const configWith = (chains: readonly Chain[]): object =>
      form === 'table'
        ? caddyConfig(inTable, thumbprint, 'current', { settings, lookup: { chains, secret: folder.secret! } })
        : caddyConfig(sites, thumbprint, form, { settings })
    const hash = hashOf(JSON.stringify(configWith([])))
    const known = new Set(this.#loaded?.chains.map(({ id }) => id))
    if (hash !== this.#loaded?.frame || needed.some(({ id }) => !known.has(id))) {
      const chains = form === 'table' ? distinct([...this.#tableOf(COMMON_SITE).chains, ...this.#inUse, ...needed]) : []
      try {
        await this.#load({ form, frame: hash, chains }, configWith(chains), signal)
      } catch (error) {
        const older = OLDER[form]
        if (this.#loaded?.chains.length || !older?.refusal.test(errorMessage(error))) throw error
        return this.#applyAs(older.form, sites, frame, signal)
      }
    }
    if (form !== 'table') return
    this.#inUse = distinct([...this.#inUse, ...needed])
    await folder.write(new Map(tables.flatMap(({ files }) => [...files])))
    this.#inUse = needed
  }

  async #load(loaded: Loaded, config: object, signal: AbortSignal): Promise<void> {
    const note = JSON.stringify(loaded)
    const before = this.#loaded
    // Caddy's configuration is unknown until it answers: it may load the new one even if its answer is lost.
    this.#loaded = undefined
    try {
      await this.#access.load(JSON.stringify({ '@id': hashOf(note), ...config }), signal)
    } catch (error) {
      if (errorCode(error) === 'PROXY_REFUSED') this.#loaded = before
      throw error
    }
    this.#access.folder.note = note
    this.#loaded = loaded
  }

  /** Finds out what an earlier swarmd has loaded into Caddy: reads the stored note, and checks that Caddy still has that configuration. */
  async #recall(signal: AbortSignal): Promise<Loaded> {
    const { note, secret } = this.#access.folder
    const id = await this.#access.loadedId(signal)
    if (note === undefined) return { form: secret ? 'table' : 'current', frame: '', chains: [] }
    const loaded = JSON.parse(note) as Loaded
    this.#inUse = loaded.chains
    return id === hashOf(note) ? loaded : { ...loaded, frame: '' }
  }

  #tableOf(site: Site): TableFiles {
    const table = this.#tables.get(site) ?? tableFiles(site, 'current')
    this.#tables.set(site, table)
    return table
  }
}

function distinct(chains: readonly Chain[]): readonly Chain[] {
  return [...new Map(chains.map((chain) => [chain.id, chain])).values()]
}
