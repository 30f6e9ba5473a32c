// Refuses new contents of a secret or config that a route cannot use, before they are stored.

import { isSameUse, isWellFormed, kindOf, parseFor, type RouteUse } from '../../api/http/route-uses.ts'
import type { Service } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { validityOf } from '../../lib/net/x509-node.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { chooseVersion, usesIn } from '../http/route-objects.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import { withNewObjects } from '../store/assumed-view.ts'
import type { StoreView } from '../store/types.ts'
import type { Payload } from './payload-versions.ts'

/** The store before and after the new secrets and configs are created. `before` is the caller's view. */
export interface Views {
  readonly before: StoreView
  readonly after: StoreView
}

/** A certificate that was issued a moment ago may seem to be from the future. */
const CLOCK_SKEW_MS = 300_000

/**
 * Checks the routes of a deployed service. A route that is broken already passes if neither it nor its contents change, so that it holds up
 * no unrelated deployment.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkDeployedRoutes(views: Views, spec: ServiceSpec, current: ServiceSpec | undefined): void {
  const known = usesIn(views.after, current)
  for (const use of usesIn(views.after, spec)) {
    const isKnown = known.some((old) => isSameUse(old, use))
    const fault = newFault(views, spec, use) ?? (isKnown ? undefined : chooseVersion(views.after, spec, use).fault)
    if (fault) throw invalidArgument(fault)
  }
}

/**
 * Checks the routes of services that keep their specs. Only a route that can use the present version counts, or a broken one would block
 * the renewal of a secret that it shares with others.
 * @param matters leaves out further routes
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkStayingRoutes(
  views: Views,
  services: readonly Service[],
  matters: (spec: ServiceSpec, use: RouteUse) => boolean = () => true,
): void {
  const { before, after } = views
  for (const { id, spec } of services)
    for (const use of usesIn(after, spec)) {
      const fault = newFault(views, spec, use)
      if (!fault || chooseVersion(wholeView(before), spec, use).fault || !matters(spec, use)) continue
      throw invalidArgument(
        before.get('service', id)
          ? `a route of service ${spec.Name} cannot use the ${fault}`
          : `a route of another stack cannot use the new contents of the ${kindOf(use)} ${use.name}`,
      )
    }
}

/**
 * Checks a secret or config that is created outside a release. Its stack's services may be about to get other hosts, so for them it only
 * has to be well-formed.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkCreatedPayload(view: StoreView, object: Payload): void {
  const after = withNewObjects(wholeView(view))
  after.add(object)
  const stack = object.spec.Labels?.[STACK_LABEL]
  const matters = (spec: ServiceSpec, use: RouteUse): boolean => {
    // The rbac rules refuse a new version of another stack's object, and record the attempt.
    if (!view.get(object.kind, chooseVersion(wholeView(view), spec, use).newest?.id ?? '')) return false
    return stack === undefined || spec.Labels?.[STACK_LABEL] !== stack || !isWellFormed(use, object.spec)
  }
  checkStayingRoutes({ before: view, after: after.view }, wholeView(view).httpBackends(), matters)
}

/** Why the route cannot use its new version; undefined if it can, or if it gets none. */
function newFault({ before, after }: Views, spec: ServiceSpec, use: RouteUse): string | undefined {
  const whole = wholeView(before)
  const { newest, fault } = chooseVersion(after, spec, use)
  if (!newest || whole.get(newest.kind, newest.id)) return undefined
  return fault ?? datesFault(use, chooseVersion(whole, spec, use).used, newest)
}

/** Browsers refuse a certificate outside its dates, so such a one must not replace a valid one. */
function datesFault(use: RouteUse, old: Payload | undefined, next: Payload): string | undefined {
  if (use.option !== 'certificate' || !old) return undefined
  const nowMs = parseTime(next.meta.createdAt)
  const faultIn = ({ spec }: Payload): string | undefined => {
    const { leaf } = parseFor({ ...use, option: 'certificate' }, spec)
    const { fromMs, untilMs } = validityOf(leaf)
    if (untilMs <= nowMs) return `secret ${spec.Name}: its certificate expired at ${leaf.validTo}`
    if (fromMs <= nowMs + CLOCK_SKEW_MS) return undefined
    return `secret ${spec.Name}: its certificate is not valid before ${leaf.validFrom}`
  }
  return faultIn(old) ? undefined : faultIn(next)
}
