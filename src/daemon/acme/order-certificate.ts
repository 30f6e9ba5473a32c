// Executes one ACME order (RFC 8555 §7.4), from whichever state it is in. swarmd imports this file, and with it the ACME library, only for
// its first order.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import acme, { type Authorization, type Client, type Order } from 'acme-client'
import type { ExternalAccount } from '../../api/http/route-uses.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { challengedName, type OrderRequest } from '../../manager/http/acme-client.ts'
import { type AcmeResponse, AcmeTransport } from './acme-transport.ts'
import { certificateId } from './renewal-info.ts'

const POLL_MS = { first: 250, max: 10_000 }
const ORDER_TIMEOUT_MS = 600_000
const HOOK_TIMEOUT_MS = 300_000

type Account = Awaited<ReturnType<Client['createAccount']>>

/** Members of the library's client that its types leave out. All its requests go through `http`. */
interface Internals {
  readonly api: { createAccount(request: object): Promise<{ readonly status: number; readonly data: Account }> }
  readonly http: {
    externalAccountBinding: ExternalAccount | undefined
    request(url: string, method: string, options?: { readonly data?: unknown }): Promise<AcmeResponse>
    getDirectory(): Promise<{
      readonly renewalInfo?: string
      readonly meta?: { readonly externalAccountRequired?: boolean }
    }>
  }
}

interface Ordering {
  readonly client: Client
  readonly request: OrderRequest
  readonly signal: AbortSignal
  /** waits before the order is polled again */
  readonly pause: () => Promise<void>
}

export async function orderCertificate(request: OrderRequest, clock: Clock, signal: AbortSignal): Promise<string> {
  const { settings, host, url } = request
  const transport = new AcmeTransport({ trustPem: request.trustPem, clock, signal })
  const client = new acme.Client({ directoryUrl: settings.directory, accountKey: request.accountKeyPem })
  const { http } = client as unknown as Internals
  http.request = (to, method, options) => transport.send(to, method, options?.data)
  const deadlineMs = clock.nowMs() + ORDER_TIMEOUT_MS
  let polls = 0
  const pause = async (): Promise<void> => {
    const { retryAfterMs } = transport
    const delayMs = Math.max(retryAfterMs, backoffMs(POLL_MS, polls++))
    if (clock.nowMs() + delayMs > deadlineMs)
      throw new CodedError('ACME_UNAVAILABLE', 'the ACME server has not finished the order', {
        retryable: true,
        details: { retryAfterMs },
      })
    await sleep(clock, delayMs, signal)
  }

  await signIn(client, request)
  let order = await (url ? client.getOrder({ url } as Order) : createOrder(client, request))
  if (!url) await request.onOrder(order.url)
  if (order.status === 'pending') {
    await authorize({ client, request, signal, pause }, order)
    order = await client.getOrder(order)
  }
  while (order.status !== 'valid') {
    if (order.status === 'invalid') throw refused('the order', order.error)
    if (order.status === 'ready') {
      const [, csr] = await acme.crypto.createCsr({ altNames: [host] }, request.keyPem)
      await client.finalizeOrder(order, csr)
    }
    await pause()
    order = await client.getOrder(order)
  }
  return client.getCertificate(order)
}

/** Creates the ACME account, unless the server already has an account with this key. */
async function signIn(client: Client, { settings, externalAccount }: OrderRequest): Promise<void> {
  const { http, api } = client as unknown as Internals
  const contact = settings.email ? [`mailto:${settings.email}`] : undefined
  let known: Awaited<ReturnType<typeof api.createAccount>> | undefined
  if (settings.eab || (await http.getDirectory()).meta?.externalAccountRequired) {
    // An existing account is looked up first, because some servers accept the key of an external account (§7.3.4) only once.
    known = await api.createAccount({ onlyReturnExisting: true }).catch(unlessRefused)
    if (!known) http.externalAccountBinding = externalAccount()
  }
  // `client.createAccount` would always update an existing account, and some servers refuse an update that changes nothing.
  const { status, data } = known ?? (await api.createAccount({ termsOfServiceAgreed: true, contact }))
  if (status === 200 && contact && data.contact?.[0] !== contact[0]) await client.updateAccount({ contact })
}

/**
 * Creates an order that names the certificate that it replaces (`replaces`, RFC 9773 §5). The server refuses such an order if it does not
 * know that certificate, or if an earlier order has named it. The order is then sent again without `replaces`.
 */
async function createOrder(client: Client, { host, replacesPem }: OrderRequest): Promise<Order> {
  const { renewalInfo } = await (client as unknown as Internals).http.getDirectory()
  const plain = { identifiers: [{ type: 'dns', value: host }] }
  const replacing = { ...plain, replaces: renewalInfo && replacesPem && certificateId(replacesPem) }
  const order = replacing.replaces ? await client.createOrder(replacing).catch(unlessLimited) : undefined
  return order ?? client.createOrder(plain)
}

function unlessLimited(error: unknown): undefined {
  if (error instanceof CodedError && error.details.retryAfterMs) throw error
}

/** The library throws plain errors if the server refuses a request. The transport throws CodedErrors for all other failures. */
function unlessRefused(error: unknown): undefined {
  if (error instanceof CodedError) throw error
}

/** Passes the host's challenge. Only DNS-01 needs preparation: every proxy answers any HTTP-01 token with the account's thumbprint. */
async function authorize({ client, request, signal, pause }: Ordering, order: Order): Promise<void> {
  const { dnsHook } = request.settings
  const type = dnsHook ? 'dns-01' : 'http-01'
  const look = async (): Promise<Authorization | undefined> => (await client.getAuthorizations(order))[0]
  const challengeOf = (authorization: Authorization | undefined) =>
    authorization?.challenges.find((one) => one.type === type)
  const first = await look()
  if (first?.status === 'valid') return
  const challenge = challengeOf(first)
  if (!challenge) throw new CodedError('ACME_REFUSED', `the ACME server offers no ${type} challenge`)
  const record = [
    `_acme-challenge.${challengedName(request.host)}.`,
    await client.getChallengeKeyAuthorization(challenge),
  ]
  try {
    if (challenge.status === 'pending') {
      if (dnsHook) await runHook(dnsHook, ['present', ...record], signal)
      await client.completeChallenge(challenge)
    }
    for (let now = await look(); now?.status !== 'valid'; now = await look()) {
      const { error, status } = challengeOf(now) ?? {}
      // A server that is still processing the challenge tries again after an error (§8.2).
      if (now?.status !== 'pending' || (error && status !== 'processing')) throw refused(`the ${type} challenge`, error)
      await pause()
    }
  } finally {
    // The DNS record is not deleted after an abort, because the next leader still needs it. A record that stays behind does no harm.
    if (dnsHook && !signal.aborted) await runHook(dnsHook, ['cleanup', ...record], signal).catch(() => {})
  }
}

async function runHook(program: string, args: readonly string[], signal: AbortSignal): Promise<void> {
  try {
    await promisify(execFile)(program, args, { signal, timeout: HOOK_TIMEOUT_MS, killSignal: 'SIGKILL' })
  } catch (cause) {
    throw new CodedError('ACME_HOOK_FAILED', `the DNS hook failed: ${errorMessage(cause)}`, { retryable: true, cause })
  }
}

function refused(what: string, problem: { readonly detail?: string } | undefined): CodedError {
  return new CodedError('ACME_REFUSED', `${what} failed: ${problem?.detail ?? 'the ACME server gave no reason'}`)
}
