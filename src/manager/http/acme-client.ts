// The leader's interface to ACME servers, and the stored objects that it needs for them. src/daemon/acme implements the protocol.

import { rootCertificates } from 'node:tls'
import type { ExternalAccount } from '../../api/http/route-uses.ts'
import type { Config, Secret } from '../../api/objects.ts'
import { orElse } from '../../api/routes/route-values.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { CodedError } from '../../lib/errors.ts'
import type { StoreView } from '../store/types.ts'
import { type AcmeSettings, clusterDirectory } from './acme-settings.ts'
import type { RenewalWindow } from './order-plan.ts'
import { externalAccount, versionsOf } from './route-objects.ts'

export interface AcmeClient {
  /**
   * Returns the certificate and its intermediates in PEM.
   * @throws {CodedError} retryable if the same order may still succeed; `details.retryAfterMs` if the server limits requests
   */
  order(request: OrderRequest, signal: AbortSignal): Promise<string>
  /** Returns undefined if the server has no renewal information for the certificate. */
  renewalInfo(request: RenewalRequest, signal: AbortSignal): Promise<RenewalInfo | undefined>
}

interface ServerRequest {
  readonly settings: AcmeSettings
  /** the root certificates that verify the ACME server's TLS certificate; undefined means the public roots */
  readonly trustPem: string | undefined
}

export interface OrderRequest extends ServerRequest {
  readonly accountKeyPem: string
  /**
   * Reads the external account from its secret, and throws if the secret is missing or invalid. It is called only when a new ACME account
   * is registered, so the secret may be removed afterwards.
   */
  readonly externalAccount: () => ExternalAccount
  readonly host: string
  readonly keyPem: string
  /** the host's current certificate, if the same ACME server has issued it */
  readonly replacesPem: string | undefined
  /** The URL of an earlier order to continue; undefined to create a new order. */
  readonly url: string | undefined
  /** Stores the URL of a new order, before any challenge is answered. */
  readonly onOrder: (url: string) => Promise<void>
}

export interface RenewalRequest extends ServerRequest {
  readonly certPem: string
}

export interface RenewalInfo extends RenewalWindow {
  /** The delay after which the server wants to be asked again; 0 if it does not say. */
  readonly retryAfterMs: number
}

/**
 * The root certificates that verify an ACME server; undefined if the settings name none. The cluster's own ACME server is verified only
 * with the configured roots, any other server with the public roots too.
 * @throws {CodedError} ACME_SETTINGS if the config with the roots is missing
 */
export function trustOf(view: StoreView, { directory, trust }: AcmeSettings): string | undefined {
  if (!trust) return undefined
  const data = view.byName('config', trust)?.spec.Data
  if (!data) throw new CodedError('ACME_SETTINGS', `config not found: ${trust}`)
  const others = directory === clusterDirectory(view.cluster()?.spec) ? [] : rootCertificates
  return [Buffer.from(data, 'base64').toString(), ...others].join('\n')
}

export function externalAccountOf(view: StoreView, { eab }: AcmeSettings): ExternalAccount {
  if (eab) return externalAccount(view, {}, eab)
  throw new CodedError(
    'ACME_SETTINGS',
    `the ACME server needs an external account: name its secret in ${PROXY.acmeEab.label}`,
  )
}

/** The missing or invalid objects that would make the next order fail, as text for users. */
export function acmeObjectProblems(view: StoreView, { trust, eab }: AcmeSettings): readonly string[] {
  const problems =
    trust && !view.byName('config', trust) ? [`label ${PROXY.acmeTrust.label}: config not found: ${trust}`] : []
  if (eab)
    orElse(
      () => externalAccount(view, {}, eab),
      (message) => void problems.push(`label ${PROXY.acmeEab.label}: ${message}`),
    )
  return problems
}

/** The name of the cluster's ACME label that needs this secret or config; undefined if none does. */
export function acmeLabelUsing(view: StoreView, { kind, id, spec }: Secret | Config): string | undefined {
  const { [PROXY.acmeTrust.label]: trust, [PROXY.acmeEab.label]: eab } = view.cluster()?.spec.Labels ?? {}
  if (kind === 'config') return trust && trust === spec.Name ? PROXY.acmeTrust.label : undefined
  const versions = eab ? versionsOf(view, {}, kind, eab) : []
  return versions.length === 1 && versions[0]!.id === id ? PROXY.acmeEab.label : undefined
}

/** The name whose control an order for `host` must prove. */
export function challengedName(host: string): string {
  return host.replace(/^\*\./, '')
}
