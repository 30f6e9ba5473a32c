// The programs in scripts/, which run in the proxy's container.

import { readdirSync, readFileSync } from 'node:fs'

/** Their texts by their names, as JSON; scripts/bundle.mjs defines this constant. */
declare const SWARMCTL_PROXY_SCRIPTS: string | undefined

export function proxyScripts(): ReadonlyMap<string, string> {
  if (typeof SWARMCTL_PROXY_SCRIPTS === 'string')
    return new Map(Object.entries(JSON.parse(SWARMCTL_PROXY_SCRIPTS) as Record<string, string>))
  const folder = new URL('../../../../src/worker/haproxy/scripts/', import.meta.url)
  return new Map(readdirSync(folder).map((name) => [name, readFileSync(new URL(name, folder), 'utf8')]))
}
