// A login for a registry, as the header X-Registry-Auth carries it: JSON in base64url with padding.

export const LOGIN_HEADER = 'x-registry-auth'

export interface RegistryLogin {
  readonly username?: string
  readonly password?: string
  readonly serveraddress?: string
  readonly identitytoken?: string
  readonly registrytoken?: string
}

const LOGIN_FIELDS = ['username', 'password', 'serveraddress', 'identitytoken', 'registrytoken'] as const

/** Omits empty fields, so that an empty login is encoded as `{}`, as the docker CLI does. */
export function encodeLogin(login: RegistryLogin): string {
  const fields = LOGIN_FIELDS.flatMap((name) => (login[name] ? [[name, login[name]]] : []))
  return paddedLogin(Buffer.from(JSON.stringify(Object.fromEntries(fields))).toString('base64url'))
}

/**
 * Converts the header to padded base64url. An engine silently treats any other form as no login, and some clients leave the padding out.
 */
export function paddedLogin(header: string): string {
  const urlSafe = header.replaceAll('+', '-').replaceAll('/', '_')
  return urlSafe.padEnd(Math.ceil(urlSafe.length / 4) * 4, '=')
}

/** Field names are case-insensitive, as in Go. An invalid header gives an empty login. */
export function decodeLogin(header: string): RegistryLogin {
  // Most services have none, and a parser's error at each of their reconciliations is slow.
  if (header === '') return {}
  try {
    const fields = Object.entries(JSON.parse(Buffer.from(header, 'base64url').toString('utf8')) as object)
    const texts = new Map(
      fields.flatMap(([name, value]) => (typeof value === 'string' ? [[name.toLowerCase(), value]] : [])),
    )
    return Object.fromEntries(LOGIN_FIELDS.flatMap((name) => (texts.get(name) ? [[name, texts.get(name)]] : [])))
  } catch {
    return {}
  }
}

/**
 * Whether the header has a password or a token. It may have neither: with a credential helper, `docker logout` leaves an entry that has
 * only the registry's name.
 */
export function hasCredentials(header: string): boolean {
  const { password, identitytoken, registrytoken } = decodeLogin(header)
  return (password ?? identitytoken ?? registrytoken) !== undefined
}

/** The host, with its port, in the name of a registry: `https://host:5000/v1/` is `host:5000`. */
export function registryHost(address: string): string {
  return address.replace(/^[a-z][a-z0-9+.-]*:\/\/(?:[^/]*@)?/i, '').split('/')[0] ?? ''
}
