// What is known about versions of Caddy, and of the Go that builds it. docs/reference/security.md names the advisories.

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

/** The protocols in which a client without a login can reach a known fault of the proxy. */
export function faultyProtocols(image: string, goVersion: string | undefined): readonly string[] {
  const version = caddyVersion(image)
  // The official images up to 2.11.4 are older than all of Go's fixes below.
  const go = goVersion ?? (version && !isBefore('2.11.4', version) ? '1.26.0' : undefined)
  const lacks = (...fixes: readonly string[]): boolean => go !== undefined && lacksFix(go, fixes)
  return [
    ...(lacks('1.26.9', '1.27.2') ? ['HTTP/2'] : []),
    ...(version && isBefore(version, '2.11.3') ? ['HTTP/3'] : []),
    ...(lacks('1.25.13', '1.26.6') ? ['TLS'] : []),
  ]
}

/** @param fixes the first fixed version of each series of Go, the oldest first */
function lacksFix(go: string, fixes: readonly string[]): boolean {
  const series = (version: string): string => version.split('.', 2).join('.')
  return isBefore(go, fixes.find((fix) => series(fix) === series(go)) ?? fixes[0]!)
}

/** The version in a tag such as caddy:2.11.3-alpine. The tag of an image with another name need not be a version of Caddy. */
function caddyVersion(image: string): string | undefined {
  return /(?:^|\/)caddy:v?(2\.\d+\.\d+)(?:$|[-@])/.exec(image)?.[1]
}

function isBefore(version: string, other: string): boolean {
  const [ours = [], theirs = []] = [version, other].map((one) => one.split('.').map(Number))
  return ([0, 1, 2].map((at) => (ours[at] ?? 0) - (theirs[at] ?? 0)).find((step) => step !== 0) ?? 0) < 0
}
