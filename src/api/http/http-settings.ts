// The cluster's settings for the HTTP proxy.

import type { ClusterSetting } from '../cluster-settings.ts'
import { LEVELS } from '../feature-levels.ts'
import type { SwarmSpec } from '../spec.ts'
import { parseConstraint } from '../validation/constraint.ts'
import { isImageReference } from '../validation/image-reference.ts'
import { ACME_SETTINGS } from './acme-settings.ts'
import { PROXY_SETTINGS } from './proxy-settings.ts'

const PROXY_LABEL = 'io.swarmctl.http'
const IMAGE_LABEL = 'io.swarmctl.http.image'
const PLACEMENT_LABEL = 'io.swarmctl.http.placement'
const TRAEFIK_LABEL = 'io.swarmctl.http.traefik-labels'

/** The tests run this version: scripts/deps.sh names it too. */
export const DEFAULT_IMAGE = 'caddy:2.11.2'

export const HTTP_SETTINGS: readonly ClusterSetting[] = [
  {
    label: PROXY_LABEL,
    featureLevel: LEVELS.http,
    summary: 'whether the cluster runs its HTTP proxy while services have routes',
    byDefault: 'auto',
    accepted: 'auto or off',
    examples: ['auto', 'off'],
    accepts: (value) => value === 'auto' || value === 'off',
  },
  {
    label: IMAGE_LABEL,
    featureLevel: LEVELS.http,
    summary: 'the image of the HTTP proxy',
    byDefault: DEFAULT_IMAGE,
    accepted: 'an image of Caddy 2.6 or later',
    examples: [DEFAULT_IMAGE],
    accepts: isImageReference,
  },
  {
    label: PLACEMENT_LABEL,
    featureLevel: LEVELS.http,
    summary: 'which nodes run the HTTP proxy',
    byDefault: 'all',
    accepted: 'constraints, separated by commas',
    examples: ['node.role==manager'],
    accepts: (value) => value.split(',').every((one) => parseConstraint(one).kind === 'constraint'),
  },
  {
    label: TRAEFIK_LABEL,
    featureLevel: LEVELS.http,
    summary: 'whether the Traefik labels of services become routes',
    byDefault: 'off',
    accepted: 'on or off',
    examples: ['on', 'off'],
    accepts: (value) => value === 'on' || value === 'off',
  },
  ...PROXY_SETTINGS,
  ...ACME_SETTINGS,
]

export interface HttpSettings {
  readonly isOn: boolean
  /** undefined unless the user has named one */
  readonly image: string | undefined
  readonly constraints: readonly string[]
  readonly readsTraefik: boolean
}

export function httpSettings(spec: SwarmSpec | undefined): HttpSettings {
  const labels = spec?.Labels ?? {}
  return {
    isOn: labels[PROXY_LABEL] !== 'off',
    image: labels[IMAGE_LABEL],
    constraints: labels[PLACEMENT_LABEL]?.split(',').map((one) => one.trim()) ?? [],
    readsTraefik: labels[TRAEFIK_LABEL] === 'on',
  }
}
