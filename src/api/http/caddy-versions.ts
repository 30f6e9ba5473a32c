// What is known about versions of Caddy, and of the Go that builds it. docs/reference/security.md names the advisories.

import { compareVersions } from '../../lib/text/compare-versions.ts'

/** For the faults of a protocol, the first fixed version of each series of Go, the oldest first. */
export const GO_FIXES = {
  http1: ['1.26.11', '1.27.4'],
  http2: ['1.26.9', '1.27.2'],
  tls: ['1.25.13', '1.26.6'],
} as const

/** Says what an image may change for applications, compared with the default. If its tag names no full version, anything may apply. */
export function knownChanges(image: string): readonly string[] {
  const version = caddyVersion(image)
  const isAfter = (other: string): boolean => version === undefined || isBefore(other, version)
  return [
    ...(isAfter('2.11.3') ? ['Caddy 2.11.4 and later drop request headers with an underscore in their name.'] : []),
    ...(isAfter('2.11.4')
      ? [
          'Versions after 2.11.4 also drop those with a dot, refuse more than 16 KiB of request headers, and end an upload or download that stalls for a minute.',
        ]
      : []),
  ]
}

/**
 * The protocols in which a client without a login can reach a known fault of the proxy.
 * @param limitsBodies whether a route has `max-body`, which the fault in HTTP/1 needs
 */
export function faultyProtocols(image: string, goVersion: string | undefined, limitsBodies = false): readonly string[] {
  const version = caddyVersion(image)
  // The official images up to 2.11.4 are older than all of Go's fixes below.
  const go = goVersion ?? (version && !isBefore('2.11.4', version) ? '1.26.0' : undefined)
  const lacks = (fixes: readonly string[]): boolean => go !== undefined && lacksFix(go, fixes)
  return [
    ...(limitsBodies && lacks(GO_FIXES.http1) ? ['HTTP/1'] : []),
    ...(lacks(GO_FIXES.http2) ? ['HTTP/2'] : []),
    ...(version && isBefore(version, '2.11.3') ? ['HTTP/3'] : []),
    ...(lacks(GO_FIXES.tls) ? ['TLS'] : []),
  ]
}

function lacksFix(go: string, fixes: readonly string[]): boolean {
  const series = (version: string): string => version.split('.', 2).join('.')
  return isBefore(go, fixes.find((fix) => series(fix) === series(go)) ?? fixes[0]!)
}

/** The version in a tag such as caddy:2.11.3-alpine. The tag of an image with another name need not be a version of Caddy. */
function caddyVersion(image: string): string | undefined {
  return /(?:^|\/)caddy:v?(2\.\d+\.\d+)(?:$|[-@])/.exec(image)?.[1]
}

function isBefore(version: string, other: string): boolean {
  return compareVersions(version, other) < 0
}
