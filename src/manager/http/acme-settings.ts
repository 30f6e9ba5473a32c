// Reads the cluster's settings for ACME, and how a service's own choice of a server changes them.

import { directoryOf } from '../../api/routes/route-values.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { SwarmSpec } from '../../api/spec.ts'

export interface AcmeChoice {
  readonly directory: string
  /** name of the secret with the credentials for External Account Binding (EAB), which some ACME servers require */
  readonly eab: string | undefined
}

export interface AcmeSettings extends AcmeChoice {
  readonly email: string | undefined
  readonly trust: string | undefined
  readonly dnsHook: string | undefined
}

export function clusterDirectory(spec: SwarmSpec | undefined): string | undefined {
  return directoryOf(settingValue(PROXY.acme, spec?.Labels))
}

/**
 * The settings for ordering a certificate from the ACME server at `directory`. The cluster's external account (EAB) is used only if that is
 * the cluster's own ACME server, because the account is valid nowhere else.
 */
export function acmeSettings(spec: SwarmSpec | undefined, directory: string, eab?: string): AcmeSettings {
  const labels = spec?.Labels ?? {}
  // Keep the order of these fields, because `OrderFailure.settings` stores a digest of this object.
  return {
    directory,
    email: labels[PROXY.acmeEmail.label],
    trust: labels[PROXY.acmeTrust.label],
    dnsHook: labels[PROXY.acmeDnsHook.label],
    eab: eab ?? (directory === clusterDirectory(spec) ? labels[PROXY.acmeEab.label] : undefined),
  }
}

/** Whether this is a staging server, whose certificates browsers distrust. ACME does not say so, but the URLs of public CAs do. */
export function isStaging(directory: string): boolean {
  return /\bstaging\b|\.test-api\./i.test(directory)
}
