// Checks passwords for this node's proxies against the kinds of hash that they do not support. A proxy sends the hashes with each
// request, so the worker stores no secrets and can reveal none.

import { once } from 'node:events'
import { chmod, open, rename, rm } from 'node:fs/promises'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { dirname, join } from 'node:path'
import { matchesWeakHash } from '../../lib/crypto/weak-password.ts'
import { type SelinuxLabels, withSelinuxLabels } from '../../lib/process/selinux-labels.ts'

export const PASSWORD_SOCKET = 'passwords.sock'
/** In a request to the worker, this header has the htpasswd lines, separated by commas. In the response, it has the user's name. */
export const USERS_HEADER = 'Users'

/** Longer passwords are refused, because hashing time grows with their length. htpasswd has the same limit. */
const MAX_PASSWORD = 255
const MAX_HEADER = 2 ** 21

export class PasswordSockets {
  readonly #servers = new Map<string, Server>()

  /**
   * Opens the socket in a proxy's folder, unless it is open.
   * @param labelsOfProxy SELinux lets a container connect only to a socket that has the container's own labels
   */
  async open(taskId: string, folder: string, labelsOfProxy?: () => Promise<SelinuxLabels>): Promise<void> {
    if (this.#servers.has(taskId)) return
    const labels = (await labelsOfProxy?.()) ?? {}
    const server = createServer({ maxHeaderSize: MAX_HEADER }, (request, response) => {
      const user = userOf(request)
      // Send no body, not even an empty chunked one: the proxy would hold one of its few connections until the client's request ends.
      response.writeHead(user ? 204 : 401, user ? { [USERS_HEADER]: user } : { 'Content-Length': 0 }).end()
    }).unref()
    // The container can write to the folder, so the socket is created and given its mode in the parent folder, and only then moved in. It
    // is addressed through a descriptor's path in /proc, to stay within the length limit of socket paths.
    const outside = await open(dirname(folder))
    try {
      const path = `/proc/self/fd/${outside.fd}/${PASSWORD_SOCKET}`
      await rm(path, { force: true })
      withSelinuxLabels(labels, () => server.listen(path))
      await once(server, 'listening')
      await chmod(path, 0o666)
      await rename(path, join(folder, PASSWORD_SOCKET))
      this.#servers.set(taskId, server)
    } catch (error) {
      server.close()
      throw error
    } finally {
      await outside.close()
    }
  }

  close(taskId: string): void {
    this.#servers.get(taskId)?.close().closeAllConnections()
    this.#servers.delete(taskId)
  }
}

function userOf({ headers }: IncomingMessage): string | undefined {
  const given = Buffer.from(/^basic +(\S+)$/i.exec(headers.authorization ?? '')?.[1] ?? '', 'base64')
  const colon = given.indexOf(':')
  const [name, password] = [given.subarray(0, colon).toString(), given.subarray(colon + 1)]
  if (colon < 0 || password.length > MAX_PASSWORD) return undefined
  const users = String(headers[USERS_HEADER.toLowerCase()])
    .split(',')
    .map((line) => line.split(':'))
  // An unknown user is checked against another user's hash, so that the timing does not reveal which names exist.
  const [known, hash = ''] = users.find(([one]) => one === name) ?? users[0] ?? []
  return matchesWeakHash(password, hash) && known === name ? name : undefined
}
