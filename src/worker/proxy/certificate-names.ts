// The names that a certificate serves beside its site's host.

import { X509Certificate } from 'node:crypto'
import type { KeyPair, Site } from '../../api/http/site.ts'
import { hostOf, orElse } from '../../api/routes/route-values.ts'
import { compareText } from '../../lib/text/compare-text.ts'

/** Only this many names of a certificate are used. Public CAs put no more into one. */
const MAX_NAMES = 250

const sitesOfPairs = new WeakMap<KeyPair, readonly Site[]>()

/**
 * A certificate must be served for all of its names, even those without a route. Returns a site without routes for each name in the sites'
 * certificates that has no site with a certificate yet. A name gets the same Site object as long as its certificate is unchanged.
 */
export function otherNames(sites: readonly Site[]): readonly Site[] {
  const secure = sites.filter(({ certificate }) => certificate).sort((a, b) => compareText(a.host, b.host))
  const others = new Map<string, Site>()
  for (const { certificate } of secure) for (const site of sitesOf(certificate!)) others.set(site.host, site)
  for (const { host } of secure) others.delete(host)
  return [...others.values()]
}

function sitesOf(certificate: KeyPair): readonly Site[] {
  const sites =
    sitesOfPairs.get(certificate) ??
    dnsNamesOf(certificate).map((host): Site => ({ host, routes: [], certificate, passesChallenges: true }))
  sitesOfPairs.set(certificate, sites)
  return sites
}

/** The DNS names in a certificate. Each name becomes a file name, so only valid host names are kept. */
function dnsNamesOf({ certPem }: KeyPair): readonly string[] {
  const items = (new X509Certificate(certPem).subjectAltName ?? '').split(', ')
  return items
    .filter((item) => item.startsWith('DNS:'))
    .slice(0, MAX_NAMES)
    .flatMap((item) =>
      orElse(
        () => [hostOf(item.slice('DNS:'.length))],
        () => [],
      ),
    )
}
