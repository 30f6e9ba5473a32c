// A month of web certificates: the leader's production loops and store, with ACME servers that fail, limit
// and revoke, leaders that change, and an operator who chooses other servers and renews.

import { createHash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import type { Certificate } from '../../../src/api/objects.ts'
import type { Labels } from '../../../src/api/spec.ts'
import { Scope } from '../../../src/lib/async/scope.ts'
import { createLeafCertificate, publicKeyOf } from '../../../src/lib/crypto/x509.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { newSerial } from '../../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { renewCertificate } from '../../../src/manager/control/routes/renew-certificate.ts'
import type { AcmeClient, OrderRequest } from '../../../src/manager/http/acme-client.ts'
import { HOST_PREFIX, newWebRoot } from '../../../src/manager/http/web-certificates.ts'
import { KeyedLoop } from '../../../src/manager/loop/keyed-loop.ts'
import { TurnBudget } from '../../../src/manager/loop/turn-budget.ts'
import { AcmeOrders } from '../../../src/manager/proxy/acme-orders.ts'
import { CertificateController } from '../../../src/manager/proxy/certificate-controller.ts'
import { RenewalWatch } from '../../../src/manager/proxy/renewal-watch.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import { aCluster, aService } from '../../support/objects.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { VirtualClock } from '../world/virtual-clock.ts'

export interface CertificateSimulationResult {
  /** of the events, which contain no keys, because those do not come from the seed */
  readonly digest: string
  readonly failure: Error | undefined
  readonly lastEvents: readonly string[]
  readonly virtualMs: number
}

interface Options {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}

const HTTP = 'io.swarmctl.http'
const HOSTS: readonly string[] = ['a', 'b', 'c']
const STAGING = 'https://staging.test/dir'
const SERVERS: readonly string[] = ['https://one.test/dir', 'https://two.test/dir', STAGING]
const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const LIFE_MS = 6 * DAY_MS
const OPERATIONS = 40

export function simulateCertificates(options: Options): Promise<CertificateSimulationResult> {
  return new CertificateSimulation(options).run()
}

class CertificateSimulation {
  readonly #clock = new VirtualClock()
  readonly #store = new Store()
  readonly #random: SeededRandom
  readonly #onTrace: Options['onTrace']
  readonly #root: Certificate
  readonly #events: string[] = []
  readonly #states = new Map<string, 'up' | 'down' | 'limiting'>()
  /** certificates that the operator or their server wants replaced */
  readonly #unwanted = new Set<string>()
  readonly #revoked = new Set<string>()
  /** by host: the failed orders since the operator's last change */
  readonly #failures = new Map<string, { readonly count: number; readonly notBeforeMs: number }>()
  #scope = new Scope()
  #failure: Error | undefined

  constructor({ seed, onTrace }: Options) {
    this.#random = new SeededRandom(seed)
    this.#onTrace = onTrace
    this.#root = newWebRoot('acme', { nowMs: this.#clock.wallMs(), random: this.#random })
  }

  async run(): Promise<CertificateSimulationResult> {
    this.#store.subscribe((events) => {
      for (const { old, new: next } of events)
        if (old?.kind === 'certificate' && next?.kind === 'certificate' && old.certPem !== next.certPem)
          this.#checkReplacement(old, next)
    })
    await this.#propose([
      { kind: 'create', object: aCluster() },
      ...HOSTS.map((host) => ({ kind: 'create', object: aService(host, { httpRole: 'backend' }) }) as const),
    ])
    for (const host of HOSTS) await this.#choose(host, 'on')
    await this.#chooseForCluster(this.#pick(SERVERS))
    await this.#elect()
    for (let left = OPERATIONS; left > 0 && !this.#failure; left--) {
      await this.#clock.advance(1_000 + this.#random.float() ** 3 * 3 * DAY_MS)
      await this.#operate()
    }
    this.#states.clear()
    await this.#clock.advance(2 * DAY_MS)
    this.#checkEnd()
    await this.#clock.wait(this.#scope.close(), 1_000)
    return {
      digest: createHash('sha256').update(this.#events.join()).digest('hex').slice(0, 16),
      failure: this.#failure,
      lastEvents: this.#failure ? this.#events.slice(-60) : [],
      virtualMs: Math.round(this.#clock.nowMs()),
    }
  }

  async #operate(): Promise<void> {
    const [host, server] = [this.#pick(HOSTS), this.#pick(SERVERS)]
    const { certPem } = this.#certificate(host)
    await this.#pick([
      () => this.#chooseForCluster(server),
      () => this.#choose(host, this.#pick(['on', server])),
      () => this.#elect(),
      async () => {
        this.#states.set(server, this.#pick(['up', 'up', 'down', 'limiting'] as const))
        this.#trace(`${server} is ${this.#states.get(server)}`)
      },
      async () => {
        this.#trace(`route renew ${host}`)
        this.#unwanted.add(certPem)
        this.#failures.delete(host)
        await renewCertificate({ view: this.#store, proposer: { propose: (one) => this.#propose(one) } }, host)
      },
      async () => {
        this.#trace(`the certificate of ${host} will be revoked`)
        this.#unwanted.add(certPem)
        this.#revoked.add(certPem)
      },
    ])()
  }

  async #chooseForCluster(server: string): Promise<void> {
    this.#trace(`the cluster chooses ${server}`)
    this.#failures.clear()
    const old = this.#store.cluster()!
    const Labels = { [`${HTTP}.acme`]: server, [`${HTTP}.acme.dns-hook`]: '/hook' }
    await this.#propose([{ kind: 'update', object: { ...old, spec: { Labels } }, expectedVersion: old.meta.version }])
  }

  async #choose(host: string, server: string): Promise<void> {
    this.#trace(`service ${host} chooses ${server}`)
    this.#failures.delete(host)
    const old = this.#store.get('service', host)!
    const Labels: Labels = { [HTTP]: host, [`${HTTP}.acme`]: server }
    const object = { ...old, spec: { ...old.spec, Labels }, specVersion: 0 }
    await this.#propose([{ kind: 'update', object, expectedVersion: old.meta.version }])
  }

  async #elect(): Promise<void> {
    this.#trace('a new leader')
    await this.#clock.wait(this.#scope.close(), 1_000)
    this.#scope = new Scope()
    setMaxListeners(0, this.#scope.signal)
    const acme: AcmeClient = {
      order: async (request) => this.#order(request),
      renewalInfo: async ({ settings, certPem }) => {
        if (this.#states.get(settings.directory) === 'down') throw new Error('down')
        const startMs = this.#clock.wallMs() - 2 * HOUR_MS
        return this.#revoked.has(certPem) ? { startMs, endMs: startMs + HOUR_MS, retryAfterMs: 0 } : undefined
      },
    }
    const options = {
      view: this.#store,
      subscribe: this.#store.subscribe.bind(this.#store),
      proposer: { propose: (one: Transaction) => this.#propose(one) },
      clock: this.#clock,
      random: this.#random.fork(),
      log: silentLog,
      acme,
    }
    const signer = new KeyedLoop({
      ...options,
      controller: new CertificateController(HOUR_MS),
      budget: new TurnBudget(this.#clock),
    })
    for (const loop of [signer, new AcmeOrders(options), new RenewalWatch(options)])
      this.#scope.spawn('loop', (signal) => loop.run({ signal }))
  }

  #order({ host, keyPem, settings: { directory }, replacesPem }: OrderRequest): string {
    const nowMs = this.#clock.wallMs()
    const state = this.#states.get(directory) ?? 'up'
    this.#trace(`order for ${host} at ${directory}: ${state}`)
    const { issuer, certPem, expiresMs } = this.#certificate(host)
    const { count = 0, notBeforeMs = 0 } = this.#failures.get(host) ?? {}
    if (nowMs < notBeforeMs) this.#fail('orders slow down', `attempt ${count + 1} for ${host} is early`)
    if (replacesPem !== (issuer === directory ? certPem : undefined))
      this.#fail('a valid certificate stays', `the order for ${host} replaces the wrong certificate`)
    if (state !== 'up') {
      const retryAfterMs = state === 'limiting' ? 3 * HOUR_MS : 0
      const slowMs = count < 8 ? 10_000 : issuer && nowMs < expiresMs ? HOUR_MS : DAY_MS
      this.#failures.set(host, { count: count + 1, notBeforeMs: nowMs + Math.max(retryAfterMs, slowMs) })
      throw new CodedError('ACME_UNAVAILABLE', state, { retryable: true, details: { retryAfterMs } })
    }
    this.#failures.delete(host)
    return createLeafCertificate({
      issuerPem: this.#root.certPem,
      issuerKeyPem: this.#root.keyPem,
      subject: { commonName: host },
      publicKey: publicKeyOf(keyPem),
      dnsNames: [host],
      serial: newSerial(this.#random),
      notBeforeMs: nowMs,
      notAfterMs: nowMs + LIFE_MS,
    })
  }

  #checkReplacement(old: Certificate, next: Certificate): void {
    const host = old.id.slice(HOST_PREFIX.length)
    if (old.issuer === '' || (old.issuer === STAGING && next.issuer !== STAGING)) return
    if (old.expiresMs - this.#clock.wallMs() > 0.36 * LIFE_MS && !this.#unwanted.has(old.certPem))
      this.#fail('a valid certificate stays', `${host} lost the one from ${old.issuer}`)
    if (old.issuer !== STAGING && next.issuer === STAGING && this.#choiceOf(host) !== STAGING)
      this.#fail('staging replaces no trusted certificate', host)
  }

  #checkEnd(): void {
    for (const host of HOSTS) {
      const { issuer, expiresMs, certPem } = this.#certificate(host)
      const named =
        this.#choiceOf(host) === 'on' ? this.#store.cluster()?.spec.Labels?.[`${HTTP}.acme`] : this.#choiceOf(host)
      const isWrong = issuer === '' || (issuer === STAGING && named !== STAGING) || this.#unwanted.has(certPem)
      if (isWrong || expiresMs < this.#clock.wallMs()) this.#fail('convergence', `${host} has one from "${issuer}"`)
    }
  }

  #choiceOf(host: string): string | undefined {
    return this.#store.get('service', host)?.spec.Labels?.[`${HTTP}.acme`]
  }

  #certificate(host: string): Certificate {
    return this.#store.get('certificate', `${HOST_PREFIX}${host}`)!
  }

  async #propose(transaction: Transaction): Promise<number> {
    await Promise.resolve()
    const [result] = this.#store.apply(this.#store.index + 1, this.#clock.wallMs(), [transaction])
    if (result?.kind === 'refused') throw new CodedError(result.code, result.message)
    return this.#store.index
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!
  }

  #fail(...violation: ConstructorParameters<typeof ClusterViolation>): void {
    this.#failure ??= new ClusterViolation(...violation)
  }

  #trace(text: string): void {
    const line = `${(this.#clock.nowMs() / HOUR_MS).toFixed(2).padStart(9)} h  ${text}`
    this.#events.push(line)
    this.#onTrace?.(line)
  }
}
