// Reads the entries of Compose's `expose`.

/** The engine's keys, such as `80/tcp`, for a port or a range with an optional protocol; undefined if the entry is neither. */
export function exposedKeys(entry: string): readonly string[] | undefined {
  const [, from = '', to = from, protocol = 'tcp'] =
    /^(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp))?$/i.exec(entry) ?? []
  const [first, last] = [Number(from), Number(to)]
  if (first < 1 || last < first || last > 65_535) return undefined
  return Array.from({ length: last - first + 1 }, (_, at) => `${first + at}/${protocol.toLowerCase()}`)
}
