import type { Labels } from '../../src/api/spec.ts'

/** Our own labels for these routes, with options by their short names, such as `sticky`. */
export function own(routes: string, options: Labels = {}): Labels {
  const named = Object.entries(options).map(([name, value]): [string, string] => [`io.swarmctl.http.${name}`, value])
  return { 'io.swarmctl.http': routes, ...Object.fromEntries(named) }
}
