// The cluster's settings for ACME, and how a service's own choice of a server changes them.

import type { ClusterSetting } from '../cluster-settings.ts'
import { LEVELS } from '../feature-levels.ts'
import type { SwarmSpec } from '../spec.ts'
import { ACME_SERVER_NAMES, ACME_SERVERS, directoryOf } from './acme-servers.ts'

const SERVER_LABEL = 'io.swarmctl.http.acme'
const EMAIL_LABEL = 'io.swarmctl.http.acme.email'
export const TRUST_LABEL = 'io.swarmctl.http.acme.trust'
export const DNS_HOOK_LABEL = 'io.swarmctl.http.acme.dns-hook'
export const EAB_LABEL = 'io.swarmctl.http.acme.eab'

export const ACME_SETTINGS: readonly ClusterSetting[] = [
  {
    label: SERVER_LABEL,
    featureLevel: LEVELS.http,
    summary: 'the ACME server that issues web certificates; setting it accepts its terms',
    byDefault: 'off',
    accepted: ACME_SERVERS,
    examples: ['off', ...ACME_SERVER_NAMES],
    accepts: (value) => value === 'off' || directoryOf(value) !== undefined,
  },
  {
    label: EMAIL_LABEL,
    featureLevel: LEVELS.http,
    summary: 'the contact of the ACME account',
    byDefault: 'none',
    accepted: 'an email address',
    examples: [],
    accepts: (value) => /^[\w.+'-]{1,64}@[\w.-]{1,253}$/.test(value),
  },
  {
    label: TRUST_LABEL,
    featureLevel: LEVELS.http,
    summary: 'the config with the root certificate of a private ACME server',
    byDefault: 'none',
    accepted: 'the name of a config',
    examples: [],
    accepts: isObjectName,
  },
  {
    label: EAB_LABEL,
    featureLevel: LEVELS.acmeChoice,
    summary: 'the secret with KEY_ID:HMAC_KEY of an external account at the ACME server',
    byDefault: 'none',
    accepted: 'the name of a secret',
    examples: [],
    accepts: isObjectName,
  },
  {
    label: DNS_HOOK_LABEL,
    featureLevel: LEVELS.http,
    summary: 'the program on each manager that sets DNS records for ACME challenges',
    byDefault: 'none',
    accepted: 'an absolute path',
    examples: [],
    accepts: (value) => value.startsWith('/') && !value.includes('\0'),
  },
]

export interface AcmeChoice {
  readonly directory: string
  /** name of the secret with the external account */
  readonly eab: string | undefined
}

export interface AcmeSettings extends AcmeChoice {
  readonly email: string | undefined
  readonly trust: string | undefined
  readonly dnsHook: string | undefined
}

export function clusterDirectory(spec: SwarmSpec | undefined): string | undefined {
  return directoryOf(spec?.Labels?.[SERVER_LABEL] ?? 'off')
}

/** The cluster's external account belongs to the cluster's server, so no other server gets it. */
export function acmeSettings(spec: SwarmSpec | undefined, directory: string, eab?: string): AcmeSettings {
  const labels = spec?.Labels ?? {}
  // Stored failures have a digest of these fields, in this order.
  return {
    directory,
    email: labels[EMAIL_LABEL],
    trust: labels[TRUST_LABEL],
    dnsHook: labels[DNS_HOOK_LABEL],
    eab: eab ?? (directory === clusterDirectory(spec) ? labels[EAB_LABEL] : undefined),
  }
}

/** Whether browsers distrust the server's certificates. ACME does not tell, but the URLs of the public CAs do. */
export function isStaging(directory: string): boolean {
  return /\bstaging\b|\.test-api\./i.test(directory)
}

function isObjectName(text: string): boolean {
  return /^[\w.-]{1,64}$/.test(text)
}
