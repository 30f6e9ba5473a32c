// Serves the certificate authority on the control port.

import type { Log } from '../../lib/log.ts'
import { serveCa } from '../../manager/ca/ca-routes.ts'
import type { CertificateAuthority } from '../../manager/ca/certificate-authority.ts'
import type { ControlPort } from '../control-port.ts'

/** Serves `/ca/…` to everyone, because a joining node has no certificate yet. */
export function serveCaOn(port: ControlPort, authority: CertificateAuthority, log: Log): void {
  port.onRequest('/ca/', 'anyone', {
    request: (message, response, client) =>
      serveCa(authority, log, message, response, {
        identity: client,
        remoteHost: message.socket.remoteAddress?.replace(/^::ffff:/, '') ?? '',
      }),
  })
}
