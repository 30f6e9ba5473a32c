// Finds out before a deployment what the cluster would refuse halfway through it, so that a refused stack changes nothing.

import { storedServiceSpec } from '../../../api/defaults.ts'
import { LIMITS } from '../../../api/limits.ts'
import { validateNetworkSpec } from '../../../api/object-checks.ts'
import type { PortConfig, ServiceSpec } from '../../../api/spec.ts'
import type { PlannedAction, WantedStack } from '../../../api/stack-plan.ts'
import { validateFileName } from '../../../api/validation/names.ts'
import { networkCreateDecoder, networkSpecOf } from '../../../api/validation/object-decoders.ts'
import { invalidArgument, withoutGrpcPrefix } from '../../../api/validation/refusal.ts'
import { checkCount, validateLabelSize, validateServiceSize } from '../../../api/validation/sizes.ts'
import { CodedError } from '../../../lib/errors.ts'
import { TemplateBudget } from '../../../lib/go-text/template/template-budget.ts'
import { withReferences } from '../../../planner/plan-stack.ts'
import { checkIngress } from '../../addresses/port-checks.ts'
import { validateServiceRequest, validateServiceSpec } from '../../specs/service-spec.ts'
import { checkStart } from '../../specs/start-checks.ts'
import type { StoreView } from '../../store/types.ts'

/** Checks the stack's size. Call this before planning, whose cost grows with the size. @throws {CodedError} INVALID_ARGUMENT */
export function checkStackSize(view: StoreView, { Networks, Secrets, Configs, Services }: WantedStack): void {
  const lists = { networks: Networks, secrets: Secrets, configs: Configs, services: Services }
  for (const [kind, { length }] of Object.entries(lists)) checkCount(`${kind} in a stack`, LIMITS.stackObjects, length)
  for (const { Spec } of Services) {
    naming('service', Spec.Name, () => validateServiceSize(Spec, view.byName('service', Spec.Name ?? '')?.spec))
  }
}

/** @throws {CodedError} INVALID_ARGUMENT with the first object that would be refused */
export function checkSteps(view: StoreView, wanted: WantedStack, actions: readonly PlannedAction[]): void {
  const networks = new Map(wanted.Networks.map((network) => [network.Name, network]))
  const byName = (payloads: WantedStack['Secrets']) => new Map(payloads.map((payload) => [payload.Name, payload]))
  const payloads = { secret: byName(wanted.Secrets), config: byName(wanted.Configs) }
  const specs = new Map(wanted.Services.map((service) => [service.Spec.Name, sentSpec(service)]))
  const budget = new TemplateBudget(LIMITS.serviceTemplateCharacters)
  const ports = new PublishedPorts(view)
  for (const { Kind, Name, Action, Base = '' } of actions) {
    naming(Kind, Name, () => {
      if (Kind === 'service') {
        ports.release(Name)
        const spec = specs.get(Name)
        if (!spec) return
        validateServiceRequest(spec)
        const [stored, before] = [storedServiceSpec(spec, Name), view.byName('service', Name)?.spec]
        validateServiceSpec(stored, { budget, before })
        checkStart(view, stored, before)
        checkIngress(view, spec)
        ports.take(Name, spec)
      } else if (Action !== 'create' && Action !== 'rotate') return
      else if (Kind === 'network') {
        // The engine creates networks of other drivers, by its own rules.
        const body = networkCreateDecoder(networks.get(Name), '')
        if (body && (body.Driver || 'overlay') === 'overlay') validateNetworkSpec(networkSpecOf(body))
      } else {
        validateFileName(Name)
        validateLabelSize(payloads[Kind].get(Base)?.Labels)
      }
    })
  }
}

/** The spec as the client will send it, with invented ids for secrets and configs. */
function sentSpec({ Spec, Secrets, Configs }: WantedStack['Services'][number]): ServiceSpec {
  return withReferences(Spec, {
    secrets: Secrets.map((reference) => ({ ...reference, SecretID: reference.SecretName ?? '' })),
    configs: Configs.map((reference) => ({ ...reference, ConfigID: reference.ConfigName ?? '' })),
  })
}

function naming(kind: string, name: string | undefined, check: () => void): void {
  try {
    check()
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
    throw invalidArgument(`${kind} ${name}: ${withoutGrpcPrefix(error.message)}`)
  }
}

/** Tracks which service publishes which port while the steps of a deployment are checked in order. */
class PublishedPorts {
  readonly #holders = { ingress: new Map<string, Set<string>>(), host: new Map<string, Set<string>>() }
  readonly #view: StoreView

  constructor(view: StoreView) {
    this.#view = view
    for (const { spec } of view.list('service'))
      for (const port of named(spec)) this.#holdersOf(port).add(spec.Name ?? '')
  }

  release(service: string): void {
    for (const port of named(this.#view.byName('service', service)?.spec)) this.#holdersOf(port).delete(service)
  }

  /** Records the service's published ports, and throws if one is in use. Only host-mode ports can be shared, across different nodes. */
  take(service: string, spec: ServiceSpec): void {
    for (const port of named(spec)) {
      for (const mode of port.PublishMode === 'host' ? (['ingress'] as const) : (['ingress', 'host'] as const)) {
        const [holder] = this.#holdersOf({ ...port, PublishMode: mode })
        if (holder === undefined) continue
        const id = this.#view.byName('service', holder)?.id
        const as = mode === 'host' ? 'a host-published port' : 'an ingress port'
        throw invalidArgument(
          `port '${port.PublishedPort}' is already in use by service '${holder}'${id ? ` (${id})` : ''} as ${as}`,
        )
      }
    }
    for (const port of named(spec)) this.#holdersOf(port).add(service)
  }

  #holdersOf({ Protocol = 'tcp', PublishedPort, PublishMode }: PortConfig): Set<string> {
    const byPort = this.#holders[PublishMode === 'host' ? 'host' : 'ingress']
    const key = `${Protocol}/${PublishedPort}`
    const holders = byPort.get(key) ?? new Set()
    byPort.set(key, holders)
    return holders
  }
}

function named(spec: ServiceSpec | undefined): readonly PortConfig[] {
  return (spec?.EndpointSpec?.Ports ?? []).filter(({ PublishedPort }) => PublishedPort)
}
