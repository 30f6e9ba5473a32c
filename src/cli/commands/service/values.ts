// Parses the values of service flags into parts of a spec. Each function is used twice: to check the command line, and
// later to build the spec.

import { isIP, SocketAddress } from 'node:net'
import { resolve } from 'node:path'
import { staticAddressLabel } from '../../../api/networks/static-addresses.ts'
import type {
  ConfigReference,
  GenericResource,
  Labels,
  NetworkAttachmentConfig,
  Placement,
  Privileges,
  SecretReference,
} from '../../../api/spec.ts'
import { parseCsvRecord } from '../../../lib/go-text/csv.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { cut, parseInt64, parseUint, ValueError } from '../../../lib/go-text/strconv.ts'
import { formatAddress, parseAddress } from '../../../lib/ip/cidr.ts'
import { parse as splitWords } from '../../compose/shell-words.ts'
import { damageOutsideCommentLines, decodeText, linesOf } from '../../line/text-file.ts'

const READ_FOR_ALL = 0o444
const LONG_SYNTAX = /\w+=\w+(,\w+=\w+)*/

interface FileReference {
  readonly name: string
  readonly file: { readonly Name: string; readonly UID: string; readonly GID: string; readonly Mode: number }
}

/** Parses a value of --secret or --config: "name" or "source=,target=,uid=,gid=,mode=". */
function parseFileReference(text: string, kind: 'secret' | 'config'): FileReference {
  const fields = parseCsvRecord(text)
  let name = ''
  let file = { Name: '', UID: '0', GID: '0', Mode: READ_FOR_ALL }
  if (fields.length === 1 && !fields[0]!.includes('=')) return { name: fields[0]!, file: { ...file, Name: fields[0]! } }
  for (const field of fields) {
    const { before: key, after: value, found } = cut(field, '=')
    if (!found || key === '') throw new ValueError(`invalid field '${field}' must be a key=value pair`)
    switch (key.toLowerCase()) {
      case 'source':
      case 'src':
        name = value
        break
      case 'target':
        file = { ...file, Name: value }
        break
      case 'uid':
        file = { ...file, UID: value }
        break
      case 'gid':
        file = { ...file, GID: value }
        break
      case 'mode':
        file = { ...file, Mode: parseMode(value) }
        break
      default:
        throw new ValueError(`invalid field in ${kind} request: ${key}`)
    }
  }
  if (name === '') throw new ValueError('source is required')
  return { name, file: file.Name === '' ? { ...file, Name: name } : file }
}

function parseMode(text: string): number {
  try {
    return parseUint(text, 0, 32)
  } catch (error) {
    throw new ValueError(`invalid mode specified: ${error instanceof ValueError ? error.message : String(error)}`)
  }
}

/** The reference without the secret's id, which only the daemon knows. @throws {ValueError} */
export function parseSecret(text: string): SecretReference {
  const { name, file } = parseFileReference(text, 'secret')
  return { File: file, SecretName: name }
}

/** The reference without the config's id, which only the daemon knows. @throws {ValueError} */
export function parseConfig(text: string): ConfigReference {
  const { name, file } = parseFileReference(text, 'config')
  return { File: file, ConfigName: name }
}

/** Parses a value of --network: "name" or "name=,alias=,driver-opt=k=v". @throws {ValueError} */
export function parseNetwork(text: string): NetworkAttachmentConfig {
  if (!LONG_SYNTAX.test(text)) return { Target: text }
  let target = ''
  const aliases: string[] = []
  const options: Record<string, string> = {}
  for (const field of parseCsvRecord(text)) {
    const { before, after, found } = cut(field.toLowerCase(), '=')
    if (!found || before === '') throw new ValueError(`invalid field ${field}`)
    const key = before.trim()
    const value = after.trim()
    switch (key) {
      case 'name':
        target = value
        break
      case 'alias':
        aliases.push(value)
        break
      case 'driver-opt': {
        const option = cut(value, '=')
        if (!option.found || option.before === '')
          throw new ValueError('invalid key value pair format in driver options')
        options[option.before.trim()] = option.after.trim()
        break
      }
      case 'ip':
      case 'ip6':
        break // `networkLabels` reads these
      case 'mac-address':
      case 'link-local-ip':
      case 'gw-priority':
        break // a service has no field for these settings of `docker run --network`
      default:
        throw new ValueError(`invalid field key ${key}`)
    }
  }
  if (target === '') throw new ValueError('network name/id is not specified')
  return {
    Target: target,
    ...(aliases.length > 0 ? { Aliases: aliases } : {}),
    ...(Object.keys(options).length > 0 ? { DriverOpts: options } : {}),
  }
}

/**
 * Returns a service label for each network that has fixed addresses (ip=, ip6=) in the values of --network.
 * @throws {ValueError} if such a value is not an IP address
 */
export function networkLabels(values: readonly string[], names: { networkName(name: string): string }): Labels {
  const labels: Record<string, string> = {}
  for (const text of values.filter((value) => LONG_SYNTAX.test(value))) {
    const fields = parseCsvRecord(text).map((field) => cut(field.toLowerCase(), '='))
    const addresses = fields.flatMap(({ before, after }) => {
      const key = before.trim()
      if (key !== 'ip' && key !== 'ip6') return []
      const address = parseAddress(after.trim())
      if (address?.family !== (key === 'ip' ? 4 : 6)) {
        throw new ValueError(`invalid ${key === 'ip' ? 'IPv4' : 'IPv6'} address: ${after.trim()}`)
      }
      return [formatAddress(address)]
    })
    const target = parseNetwork(text).Target ?? ''
    if (addresses.length > 0) labels[staticAddressLabel(names.networkName(target))] = addresses.join(',')
  }
  return labels
}

/** Parses a value of --placement-pref, such as "spread=node.labels.zone". @throws {ValueError} */
export function parsePlacementPreference(text: string): NonNullable<Placement['Preferences']>[number] {
  const { before: strategy, after: argument, found } = cut(text, '=')
  if (!found || strategy === '') throw new ValueError('placement preference must be of the format "<strategy>=<arg>"')
  if (strategy !== 'spread') {
    throw new ValueError(`unsupported placement preference ${strategy} (only spread is supported)`)
  }
  return { Spread: { SpreadDescriptor: argument } }
}

/**
 * Parses a value of --credential-spec: "config://name", "file://path", "registry://key", or '' for none.
 * @throws {ValueError}
 */
export function parseCredentialSpec(text: string): NonNullable<Privileges['CredentialSpec']> {
  const empty = { Config: '', File: '', Registry: '' }
  if (text === '') return empty
  const value = cut(text, '://').after
  if (text.startsWith('config://')) return { ...empty, Config: value }
  if (text.startsWith('file://')) return { ...empty, File: value }
  if (text.startsWith('registry://')) return { ...empty, Registry: value }
  throw new ValueError('invalid credential spec: value must be prefixed with "config://", "file://", or "registry://"')
}

/**
 * Splits the value of --entrypoint into words. An empty value disables the image's entrypoint, as in `docker run --entrypoint ''`; the
 * engine expects a list with one empty word for that.
 */
export function entrypointWords(text: string): string[] {
  return text.trim() === '' ? [''] : splitWords(text)
}

/** "host:ip", "host=ip" or "host:[ip]" → "host:ip". @throws {ValueError} */
export function normalizeExtraHost(text: string): string {
  const byEquals = cut(text, '=')
  const { before: name, after, found } = byEquals.found ? byEquals : cut(text, ':')
  if (!found || name === '' || name.includes(':')) throw new ValueError(`bad format for add-host: ${quote(text)}`)
  const address = /^\[.+\]$/.test(after) ? after.slice(1, -1) : after
  if (address !== 'host-gateway' && isIP(address) === 0) {
    throw new ValueError(`invalid IP address in add-host: ${quote(address)}`)
  }
  return `${name}:${address}`
}

/** "host:ip" → "ip host", the form of /etc/hosts that specs carry. */
export function swarmHost(extraHost: string): string {
  const { before: name, after: address } = cut(extraHost, ':')
  return `${address} ${name}`
}

/** An address in its canonical form. @throws {ValueError} */
export function normalizeIp(text: string): string {
  const address = text.trim()
  const family = isIP(address)
  if (family === 0) throw new ValueError(`IP address is not correctly formatted: ${text}`)
  return new SocketAddress({ address, family: family === 4 ? 'ipv4' : 'ipv6' }).address
}

/** A search domain, or "." for no search domains. @throws {ValueError} */
export function normalizeDnsSearch(text: string): string {
  const domain = text.replace(/^ +| +$/g, '')
  if (domain === '.') return domain
  const label = '[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?'
  const match = new RegExp(`^(${label}(?:\\.${label})*)\\.?\\s*$`).exec(domain)
  if (!/[a-zA-Z]/.test(domain) || !match || match[1]!.length >= 255) {
    throw new ValueError(`${domain} is not a valid domain`)
  }
  return match[1]!
}

const ULIMITS = new Set(
  'core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack'.split(' '),
)

/** Parses a value of --ulimit, such as "nofile=1024:2048". @throws {ValueError} */
export function parseUlimit(text: string): { readonly Name: string; readonly Soft: number; readonly Hard: number } {
  const { before: name, after: value, found } = cut(text, '=')
  if (!found) throw new ValueError(`invalid ulimit argument: ${text}`)
  if (!ULIMITS.has(name)) throw new ValueError(`invalid ulimit type: ${name}`)
  const parts = value.split(':')
  if (parts.length > 2) {
    throw new ValueError(`too many limit value arguments - ${value}, can only have up to two, \`soft[:hard]\``)
  }
  const hard = parts[1] === undefined ? undefined : parseInt64(parts[1])
  const soft = parseInt64(parts[0]!)
  const limit = hard ?? soft
  if (limit !== -1 && soft === -1) {
    throw new ValueError(
      `ulimit soft limit must be less than or equal to hard limit: soft: -1 (unlimited), hard: ${limit}`,
    )
  }
  if (limit !== -1 && soft > limit) {
    throw new ValueError(`ulimit soft limit must be less than or equal to hard limit: ${soft} > ${limit}`)
  }
  return { Name: name, Soft: soft, Hard: limit }
}

/** @throws {ValueError} */
export function checkGenericResource(text: string): string {
  if (text.includes('=')) return text
  throw new ValueError(`invalid generic-resource format \`${text}\` expected \`name=value\``)
}

/**
 * Parses values of --generic-resource, such as "gpu=2".
 * @throws {ValueError} if a value is a name instead of a number, because a service can only request a number of
 * resources
 */
export function parseGenericResources(list: readonly string[]): GenericResource[] {
  return list.map((text) => {
    const { before: kind, after: value } = cut(text, '=')
    if (kind.trim() === '' || value.trim() === '') {
      throw new ValueError(
        `invalid generic resource specification: incorrect term ${text}, missing '=' or malformed expression`,
      )
    }
    if (!/^-?\d+$/.test(value)) {
      throw new ValueError(
        `invalid generic-resource request \`${kind}=${value}\`, Named Generic Resources is not supported for service create or update`,
      )
    }
    if (Number(value) < 0)
      throw new ValueError(`invalid generic resource specification: cannot ask for negative resource ${kind}`)
    return { DiscreteResourceSpec: { Kind: kind, Value: Number(value) } }
  })
}

/** Makes the relative source of a bind mount absolute. The name of a volume stays unchanged. */
export function absoluteSource(source: string): string {
  return source.startsWith('.') ? resolve(source) : source
}

/**
 * Variables of an --env-file. A line "KEY" without a value takes it from swarmctl's environment, and is left out if the
 * variable is not set there.
 * @throws {ValueError} with the name of the file
 */
export function parseEnvFile(
  name: string,
  content: Buffer,
  environment: Readonly<Record<string, string | undefined>>,
): string[] {
  const invalid = (message: string) => new ValueError(`invalid env file (${name}): ${message}`)
  const lines: string[] = []
  for (const raw of linesOf(decodeText(content, name, damageOutsideCommentLines))) {
    const line = raw.trimStart()
    if (line === '' || line.startsWith('#')) continue
    const { before: key, found } = cut(line, '=')
    if (key === '') throw invalid(`no variable name on line '${line}'`)
    if (/[ \t]/.test(key)) throw invalid(`variable '${key}' contains whitespaces`)
    if (found) lines.push(line)
    else if (environment[key] !== undefined) lines.push(`${key}=${environment[key]}`)
  }
  return lines
}
