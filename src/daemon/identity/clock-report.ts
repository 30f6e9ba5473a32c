// A node and a manager whose clocks differ widely refuse each other's certificates, so no heartbeat can show the difference. The node then
// tells the manager its time in a request of its own. The node cannot verify that manager, so it sends nothing else and ignores the answer.

import { CodedError } from '../../lib/errors.ts'
import type { Dialer } from '../../lib/net/connection.ts'
import type { TlsCredentials } from '../../lib/net/tls.ts'
import { requestOverTls } from '../../lib/net/tls-request.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { ControlPort } from '../control-port.ts'

const PATH = '/clock'
const HEADER = 'x-swarmd-time'
const EVERY_MS = 4_000
const TIMEOUT_MS = 3_000

/** A dialer that reports this node's time to a manager when a connection fails because of a certificate's validity dates. */
export function reportingClock(dialer: Dialer, credentials: () => TlsCredentials, clock: Clock): Dialer {
  /** when this node last reported its time to each manager, by the manager's address */
  const reportedMs = new Map<string, number>()
  const report = (address: string): void => {
    for (const [known, atMs] of reportedMs) if (clock.nowMs() - atMs >= EVERY_MS) reportedMs.delete(known)
    if (reportedMs.has(address)) return
    reportedMs.set(address, clock.nowMs())
    const trust = { kind: 'unverified', credentials: credentials() } as const
    const request = { method: 'POST', path: PATH, headers: { [HEADER]: clock.wallMs() }, timeoutMs: TIMEOUT_MS }
    requestOverTls({ address, trust, clock, ...request }).then(
      ({ message }) => message.socket.destroy(),
      () => {}, // the next failed connection leads to another report
    )
  }
  return {
    dial: (options) =>
      dialer.dial(options).catch((error: unknown) => {
        if (isAboutDates(error)) report(options.address)
        throw error
      }),
  }
}

/** Receives the time that nodes report. The cluster's root must have signed their certificates; only the validity dates are ignored. */
export function serveClockReports(port: ControlPort, heard: (nodeId: string, wallMs: number) => void): void {
  port.onRequest(PATH, 'anyone', {
    request: (message, response, client) => {
      const text = String(message.headers[HEADER])
      const status = !client ? 401 : /^\d{1,15}$/.test(text) ? 204 : 400
      if (client && status === 204) heard(client.nodeId, Number(text))
      response.writeHead(status, { connection: 'close' }).end()
    },
  })
}

function isAboutDates(error: unknown): boolean {
  if (!(error instanceof CodedError)) return false
  const { certificate, reason } = error.details
  return certificate === 'CERT_HAS_EXPIRED' || certificate === 'CERT_NOT_YET_VALID' || reason === 'expired'
}
