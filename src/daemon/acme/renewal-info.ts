// Asks an ACME server when it wants a certificate to be renewed (RFC 9773). The request needs no account.

import { readCertificate } from '../../lib/crypto/x509.ts'
import { CodedError } from '../../lib/errors.ts'
import { type Clock, parseTime } from '../../lib/time/clock.ts'
import type { RenewalInfo, RenewalRequest } from '../../manager/http/acme-client.ts'
import { AcmeTransport } from './acme-transport.ts'

interface Answer {
  readonly suggestedWindow?: { readonly start?: unknown; readonly end?: unknown }
}

export async function renewalInfo(
  { settings, trustPem, certPem }: RenewalRequest,
  clock: Clock,
  signal: AbortSignal,
): Promise<RenewalInfo | undefined> {
  const transport = new AcmeTransport({ trustPem, clock, signal })
  const directory = await transport.send(settings.directory, 'GET', undefined)
  const { renewalInfo: url } = directory.data as { readonly renewalInfo?: unknown }
  const id = certificateId(certPem)
  if (typeof url !== 'string' || !id) return undefined
  const { status, data } = await transport.send(`${url.replace(/\/$/, '')}/${id}`, 'GET', undefined)
  if (status === 404) return undefined
  const { start, end } = (data as Answer).suggestedWindow ?? {}
  const [startMs, endMs] = [parseTime(String(start)), parseTime(String(end))]
  if (status !== 200 || !(startMs < endMs))
    throw new CodedError('ACME_REFUSED', `the ACME server answered ${status} without a valid window`)
  return { startMs, endMs, retryAfterMs: transport.retryAfterMs }
}

/** The certificate's identifier for the ACME server (§4.1); undefined if the certificate does not name its issuer's key. */
export function certificateId(certPem: string): string | undefined {
  const { authorityKeyId, serial } = readCertificate(certPem)
  return authorityKeyId && `${authorityKeyId.toString('base64url')}.${serial.toString('base64url')}`
}
