// Finds out what the names in the labels of routes stand for now: an object of the project, or one that somebody has created by hand.

import { labelRoutes } from '../../../api/http/route-labels.ts'
import { kindOf, meantNames, namesInLabels, type PayloadKind, usesOf } from '../../../api/http/route-uses.ts'
import type { SecretJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { isHandMade, STACK_LABEL, VERSION_OF_LABEL } from '../../../api/stacks/stack-plan.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName, stackLabels } from '../../compose/names.ts'
import type { ApiClient } from '../../docker/client.ts'

export interface RouteSite {
  readonly stack: string
  readonly selected: readonly string[]
  readonly current: readonly ServiceSpec[]
  readonly isAdmin: boolean
}

/** What the name in one route's label stands for now. */
export interface Reading {
  /** the names under which a new object would replace the one that the route reads */
  readonly exposed: readonly string[]
  /** the object that the name stands for, if it was created by hand */
  readonly handMade?: HandMade | undefined
  /** an object of the project that the route reads, and an older one created by hand that it would read otherwise */
  readonly hiding?: { readonly front: string; readonly behind: string } | undefined
}

export interface HandMade {
  readonly name: string
  /** undefined if the caller may not see it */
  readonly id?: string | undefined
  /** Whether a deployed route of the same stack reads it. */
  readonly isRead: boolean
  /** A service outside the stack that uses it, if the deployment would be the first to give it to this stack's routes. */
  readonly rival?: string | undefined
}

interface Cluster {
  readonly kind: PayloadKind
  readonly stored: readonly SecretJson[]
  readonly services: readonly ServiceJson[]
}

/**
 * The readings of the routes that exist after the deployment.
 * @param declared the names of the objects whose contents the project has
 */
export async function routeReadings(
  client: ApiClient,
  kind: PayloadKind,
  { services }: ComposeModel,
  declared: readonly string[],
  { stack, selected, current, isAdmin }: RouteSite,
): Promise<readonly Reading[]> {
  const ofFiles = [...services].map(([key, { deploy }]) => ({
    Name: scopedName(stack, key),
    Labels: stackLabels(stack, deploy?.labels),
  }))
  const meant = [...ofFiles, ...current].flatMap(({ Labels }) => namesInLabels(stack, Labels, kind))
  if (declared.length === 0 && meant.length === 0) return []
  const stored = await client.json<readonly SecretJson[]>('GET', `/${kind}s`)
  const mayBeShared = [...declared, ...meant].some((name) =>
    versionsOf(stored, name).some(({ Spec }) => isHandMade(Spec.Labels)),
  )
  const cluster = {
    kind,
    stored,
    services: mayBeShared ? await client.json<readonly ServiceJson[]>('GET', '/services') : [],
  }
  const deployed = mayBeShared ? cluster.services.map(({ Spec }) => Spec) : current
  const replaced = new Set(selected.map((key) => scopedName(stack, key)))
  const staying = deployed.filter(({ Name = '' }) => !replaced.has(Name))
  // A deployer sees no object outside the stack. But the cluster accepts no route without its object, so a deployed one proves it.
  const uses = (isAdmin ? [] : current).flatMap(({ Labels }) => labelRoutes(Labels).routes.flatMap(usesOf))
  const unseen = uses.flatMap((use) => (kindOf(use) === kind ? use.name : []))
  return [...ofFiles, ...staying].flatMap(({ Name = '', Labels = {} }) =>
    namesInLabels('', Labels, kind).map((name): Reading => {
      const names = meantNames(Labels[STACK_LABEL], name)
      const found = names.findIndex((one) => versionsOf(stored, one).length > 0)
      if (found < 0) return { exposed: names, handMade: unseen.includes(name) ? { name, isRead: true } : undefined }
      const exposed = names.slice(0, found + 1)
      const versions = candidates(stored, Labels, name)
      return isHandMade(versions[0]!.Spec.Labels)
        ? { exposed, handMade: handMadeFor(cluster, versions[0]!, Labels[STACK_LABEL], replaced.has(Name)) }
        : { exposed, hiding: hidingIn(cluster, versions, stack) }
    }),
  )
}

function handMadeFor(cluster: Cluster, object: SecretJson, stack: string | undefined, isSelected: boolean): HandMade {
  const { Name: name = '', Labels } = object.Spec
  const isRead = cluster.services.some(({ Spec }) => stackOf(Spec) === stack && routesWith(cluster, Spec, object))
  const isOfStack = name.startsWith(`${stack}_`) || Labels?.[STACK_LABEL] === stack
  return {
    name,
    id: object.ID,
    isRead,
    rival: isSelected && !isRead && !isOfStack ? outsideUser(cluster, object, stack) : undefined,
  }
}

/** The project's file has replaced nothing if the other object came later, or is there for somebody else. */
function hidingIn(cluster: Cluster, versions: readonly SecretJson[], stack: string): Reading['hiding'] {
  const own = versions.filter(({ Spec }) => stackOf(Spec) === stack)
  const behind = versions.find(({ Spec }) => stackOf(Spec) === undefined)
  if (!behind || own[0] !== versions[0] || outsideUser(cluster, behind, stack) !== undefined) return undefined
  const front = baseName(own[0]!)
  // Once the first version has been cleaned up, only the stack's services tell how old the project's object may be.
  const hasFirst = versions.some(({ Spec }) => Spec.Name === front)
  const witnesses = [...own, ...(hasFirst ? [] : cluster.services.filter(({ Spec }) => stackOf(Spec) === stack))]
  return witnesses.some((one) => createdMs(one) < createdMs(behind))
    ? undefined
    : { front, behind: behind.Spec.Name ?? '' }
}

function outsideUser(cluster: Cluster, object: SecretJson, stack: string | undefined): string | undefined {
  const mounts = ({
    TaskTemplate: { ContainerSpec: { Secrets = [], Configs = [] } = {} } = {},
  }: ServiceSpec): boolean =>
    Secrets.some(({ SecretID }) => SecretID === object.ID) || Configs.some(({ ConfigID }) => ConfigID === object.ID)
  const outside = cluster.services.map(({ Spec }) => Spec).filter((spec) => stackOf(spec) !== stack)
  return outside.find((spec) => mounts(spec) || routesWith(cluster, spec, object))?.Name
}

function routesWith({ kind, stored }: Cluster, { Labels = {} }: ServiceSpec, object: SecretJson): boolean {
  return namesInLabels('', Labels, kind).some((name) => candidates(stored, Labels, name)[0] === object)
}

/** The objects that a name in these labels can stand for. A route reads the first. */
function candidates(stored: readonly SecretJson[], labels: Labels, name: string): readonly SecretJson[] {
  return meantNames(labels[STACK_LABEL], name).flatMap((one) => versionsOf(stored, one))
}

/** Newest first, as routes choose them. */
function versionsOf(stored: readonly SecretJson[], name: string): readonly SecretJson[] {
  return stored
    .filter((one) => one.Spec.Name === name || baseName(one) === name)
    .sort((a, b) => createdMs(b) - createdMs(a))
}

function createdMs({ CreatedAt = '' }: SecretJson | ServiceJson): number {
  return parseTime(CreatedAt)
}

function stackOf({ Labels }: { readonly Labels?: Labels }): string | undefined {
  return Labels?.[STACK_LABEL]
}

/** All versions of a secret or config have this name in common. */
export function baseName({ Spec }: SecretJson): string {
  return Spec.Labels?.[VERSION_OF_LABEL] ?? Spec.Name ?? ''
}
