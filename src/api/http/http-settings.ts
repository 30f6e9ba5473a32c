// Reads the cluster's settings for the HTTP proxy.

import { PROXY } from '../settings/proxy.ts'
import { settingValue } from '../settings/setting.ts'
import type { SwarmSpec } from '../spec.ts'

export interface HttpSettings {
  readonly isOn: boolean
  /** undefined unless the user has named one */
  readonly image: string | undefined
  readonly constraints: readonly string[]
  readonly readsTraefik: boolean
}

export function httpSettings(spec: SwarmSpec | undefined): HttpSettings {
  const labels = spec?.Labels
  return {
    isOn: settingValue(PROXY.isOn, labels),
    image: labels?.[PROXY.image.label],
    constraints: settingValue(PROXY.placement, labels) ?? [],
    readsTraefik: settingValue(PROXY.readsTraefik, labels),
  }
}
