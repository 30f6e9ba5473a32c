// A copy usually comes from the source's own files, and so asks for the same ports and routes. The cluster refuses those in Docker's
// words, which name no key of a file. Pure.

import { labelRoutes } from '../../../../api/http/route-labels.ts'
import { isFallback, routeUrl } from '../../../../api/routes/route.ts'
import { HTTP_LABEL } from '../../../../api/settings/routes.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import type { CopySite } from './copy-site.ts'

/** Something that only one service can have, and the key below the service that asks for it. */
interface Claim {
  readonly what: string
  readonly key: string
}

const TRAEFIK_RULE = /^traefik\.http\.routers\.[^.]+\.rule$/i

/** The lines to add when the cluster refuses the plan of a copy. */
export function refusalAdvice(site: CopySite, wanted: readonly ServiceSpec[]): readonly string[] {
  const opens = site.choice.AllowsOutside === true && site.copy?.AllowsOutside === false
  const order = `--allow-outside takes effect only after the plan. If a change needs it, first pass it with the files that ${site.stack} runs now`
  return [...clashLines(site, wanted), ...(opens ? [order] : [])]
}

/** One line for each port and route that the source has too. */
function clashLines({ stack, source, specs }: CopySite, wanted: readonly ServiceSpec[]): readonly string[] {
  const taken = new Set(specs.flatMap(claimsOf).map(({ what }) => what))
  const lines = wanted.flatMap((spec) =>
    claimsOf(spec)
      .filter(({ what }) => taken.has(what))
      .map(({ what, key }) =>
        printable(
          `${source} has ${what} too: change services.${spec.Name?.slice(stack.length + 1)}.${key} for the copy`,
        ),
      ),
  )
  return [...new Set(lines)]
}

function claimsOf({ EndpointSpec, Labels = {} }: ServiceSpec): readonly Claim[] {
  return [
    ...(EndpointSpec?.Ports ?? []).flatMap(({ PublishedPort, Protocol = 'tcp' }) =>
      PublishedPort ? { what: `the port ${PublishedPort}/${Protocol}`, key: 'ports' } : [],
    ),
    ...labelRoutes(Labels).routes.flatMap((route) =>
      isFallback(route) ? [] : { what: `the route ${routeUrl(route)}`, key: `deploy.labels."${HTTP_LABEL}"` },
    ),
    ...Object.entries(Labels).flatMap(([label, rule]) =>
      TRAEFIK_RULE.test(label) ? { what: `the rule ${rule}`, key: `deploy.labels."${label}"` } : [],
    ),
  ]
}
