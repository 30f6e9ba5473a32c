import type { ServiceSpec } from '../../api/spec.ts'
import { compareText } from '../../lib/text/compare-text.ts'

/** The labels that decide a service's routes, ours and Traefik's, sorted for a comparison. */
export function routeLabelsOf({ Labels = {} }: ServiceSpec): readonly (readonly [string, string])[] {
  return Object.entries(Labels)
    .filter(([label]) => /^\s*(io\.swarmctl\.http|traefik)\b/i.test(label))
    .sort(([a], [b]) => compareText(a, b))
}
