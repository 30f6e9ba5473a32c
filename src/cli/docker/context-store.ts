// The paths of docker's contexts on this machine. The folder of a context is named after the SHA-256 of the context's
// name.

import { join } from 'node:path'

/** The field of a context's metadata that lists the addresses of all managers. The docker CLI keeps fields that it does not know. */
export const MANAGERS_KEY = 'io.swarmctl.managers'

/** @param directory ~/.docker or the value of --config */
export function contextFile(directory: string, name: string): string {
  return join(directory, 'contexts', 'meta', hashed(name), 'meta.json')
}

/** The folder with ca.pem, cert.pem and key.pem. Each file may be missing. */
export function contextTlsFolder(directory: string, name: string): string {
  return join(directory, 'contexts', 'tls', hashed(name), 'docker')
}

/** node:crypto is loaded only here, because it is slow to load, and only commands that use a context need it. */
const hashed = (name: string): string =>
  process.getBuiltinModule('node:crypto').createHash('sha256').update(name).digest('hex')
