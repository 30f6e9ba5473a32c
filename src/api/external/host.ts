// The value of `io.swarmctl.external`: the host outside the cluster that a service without tasks stands for.

import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'

/** RFC 1035 §2.3.4 */
export const MAX_HOST_LENGTH = 253

/** Underscores are no part of a host name, but name servers of companies and clouds serve them. */
const NAME_PART = /^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$/

/** The C library reads a name that ends in a number, such as `127.1` or `0x7f000001`, as an address. */
const NUMBER = /^(\d+|0x[0-9a-f]*)$/

/** Older versions stored the label as a mark without meaning, mostly with one of these values. */
const YES_OR_NO: readonly string[] = ['true', 'false', 'yes', 'no', 'on', 'off']

/** Returns an address in its shortest form, or a DNS name in lower case and without a final dot; undefined for any other text. */
export function parseExternalHost(text: string): string | undefined {
  const host = text.trim().toLowerCase()
  const address = parseAddress(/^\[(.*:.*)\]$/.exec(host)?.[1] ?? host)
  if (address) return formatAddress(address)
  const name = host.replace(/\.$/, '')
  const parts = name.split('.')
  const isName = name.length <= MAX_HOST_LENGTH && parts.every((part) => NAME_PART.test(part))
  return isName && !YES_OR_NO.includes(name) && !NUMBER.test(parts.at(-1) ?? '') ? name : undefined
}
