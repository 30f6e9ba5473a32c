// `/swarmd/stacks/{name}/releases`, `/rollback` and `/plan`: deploys a stack, rolls it back, shows its history, and lists what a deployment
// would change.

import { createHash } from 'node:crypto'
import { LIMITS } from '../../../../api/limits.ts'
import { holderOf } from '../../../../api/rbac/caller.ts'
import type { ReleaseAnswer, ReleaseOptions } from '../../../../api/releases/json.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { ANY_STACK } from '../../../../api/stacks/stack-plan.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { checkCount } from '../../../../api/validation/sizes.ts'
import type { ControlContext } from '../../../../manager/control/context.ts'
import { specsWithUnlistedVolumes } from '../../../../manager/control/stacks/image-volumes.ts'
import {
  authorizedSpecs,
  imageVolumesOf,
  mountWarnings,
  nodeQuestions,
} from '../../../../manager/control/stacks/mount-warnings.ts'
import { isSentAsRelease, plannedRequest } from '../../../../manager/control/stacks/planned-request.ts'
import { cleanUpJson, historyJson, releaseJson } from '../../../../manager/control/stacks/release-json.ts'
import {
  type Deployment,
  deployWithObjects,
  tryDeployment,
} from '../../../../manager/control/stacks/release-objects.ts'
import { withRelease } from '../../../../manager/control/stacks/release-plan.ts'
import { planStackDeployment } from '../../../../manager/control/stacks/stack-plan.ts'
import { removeHistory, rollBackRelease } from '../../../../manager/control/stacks/store-release.ts'
import { authorizePlan } from '../../../../manager/rbac/authorize-plan.ts'
import { readingView } from '../../../../manager/rbac/scoped-view.ts'
import { surplusObjects } from '../../../../manager/releases/clean-up.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { booleanParameter, type Call, decodeJson, sendEmpty, sendJson } from '../../http/call.ts'
import { type ClusterRoute, decodePart, leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { ClusterEngines } from '../../view/cluster-engines.ts'
import { requireBuiltImages } from '../images/lost-images.ts'
import { checkReleasedNetwork } from '../networks/network-create.ts'
import { askNodes, bindSourceRoute } from './mount-findings.ts'
import { deployDecoder, rollbackDecoder } from './release-decoder.ts'
import { droppedKeyWarnings, specForVersion } from './spec-versions.ts'
import { wantedStackDecoder } from './stack-decoder.ts'

const RELEASES = '/swarmd/stacks/{id}/releases'

export function releaseRoutes(server: ServerContext<StreamAccess>): readonly Route[] {
  const routes: readonly ClusterRoute[] = [
    managerRoute(
      'GET',
      RELEASES,
      {
        action: 'read',
        object: 'stack',
        purpose: "Lists a stack's releases, oldest first and without their services.",
        answer: 'ReleaseJson[]',
      },
      async (call, { view }) => sendJson(call, 200, historyJson(view, call.id)),
    ),
    managerRoute(
      'GET',
      '/swarmd/stacks/{id}/releases/{number}',
      {
        action: 'read',
        object: 'stack',
        purpose: 'Returns the release with this number, or the `latest`. `specs=1` adds the specs of its services.',
        answer: 'ReleaseJson',
      },
      async (call, { view }) => {
        const number = decodePart(call.path.slice(call.path.lastIndexOf('/') + 1))
        sendJson(call, 200, releaseJson(view, call.id, number, booleanParameter(call, 'specs')))
      },
    ),
    leaderRoute(
      'POST',
      RELEASES,
      {
        action: 'deploy',
        object: 'stack',
        purpose: 'Deploys a stack as a release. The answer does not wait for the release to end.',
        body: 'DeployRequest',
        answer: 'ReleaseAnswer',
      },
      async (call, state) => {
        const request = decodeJson(call, deployDecoder)
        const Services = forVersion(request.Services, call)
        const context = repeatable(controlOf(server, state, call), call, request)
        for (const network of request.Networks ?? []) await checkReleasedNetwork(server, call, network)
        answer(call, state, await deployWithObjects(context, call.caller, call.id, { ...request, Services }))
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/stacks/{id}/rollback',
      {
        action: 'operate',
        object: 'stack',
        purpose: 'Begins a release that returns the stack to an earlier one.',
        body: 'RollbackRequest',
        answer: 'ReleaseAnswer',
      },
      async (call, state) => {
        const request = decodeJson(call, rollbackDecoder)
        const context = repeatable(controlOf(server, state, call), call, request)
        const stored = await rollBackRelease(context, call.caller, call.id, request, (target) =>
          requireBuiltImages(server, state, target),
        )
        answer(call, state, stored)
      },
    ),
    leaderRoute(
      'DELETE',
      RELEASES,
      {
        action: 'deploy',
        object: 'stack',
        purpose: "Removes a stack's releases, and stops a running one. The services stay.",
      },
      async (call, state) => {
        await removeHistory(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
  ]
  return routes.map(checked)
}

function checked(route: ClusterRoute): ClusterRoute {
  return {
    ...route,
    handle: async (call, state) => {
      checkCount("characters in a stack's name", LIMITS.stackNameCharacters, call.id.length)
      await route.handle(call, state)
    },
  }
}

/** Gives every retry of a request the same release id. The id is a hash, so that a client cannot choose the id of another object. */
function repeatable(
  context: ControlContext,
  { caller, id: stack }: Call,
  { RequestID }: ReleaseOptions,
): ControlContext {
  if (!RequestID) return context
  const hash = createHash('sha256').update(JSON.stringify([holderOf(caller), stack, RequestID]))
  return { ...context, objectId: hash.digest('hex').slice(0, context.objectId.length) }
}

function answer(call: Call, { view }: ManagerState, stored: Deployment): void {
  const { outcome, release, warnings, cleanUp = [] } = stored
  const Release = releaseJson(readingView(view), call.id, String(release.number))
  const Warnings = Object.fromEntries([...warnings].filter(([, texts]) => texts.length > 0))
  const cleaned = cleanUp.length > 0 && { CleanUp: cleanUpJson(view, cleanUp) }
  sendJson(call, outcome === 'new' ? 201 : 200, {
    Outcome: outcome,
    Release,
    Warnings,
    ...cleaned,
  } satisfies ReleaseAnswer)
}

/** The routes that plan a deployment without changing anything. `/swarmd/plan` is for objects of any stack. */
export function stackRoutes(server: ServerContext<StreamAccess>): readonly Route[] {
  const engines = new ClusterEngines(server.cluster, server.clock)
  return [
    bindSourceRoute(server),
    managerRoute(
      'POST',
      '/swarmd/stacks/{id}/plan',
      {
        action: 'deploy',
        object: 'stack',
        recorded: false,
        purpose: 'Lists what a deployment of the stack would change, and changes nothing.',
        body: 'WantedStack',
        answer: 'StackPlan',
      },
      async (call, state) => {
        if (call.id === '') throw refusal('invalid stack name: ""')
        await sendPlan(server, engines, call, state, call.id)
      },
    ),
    managerRoute(
      'POST',
      '/swarmd/plan',
      {
        action: 'deploy',
        object: 'stack',
        recorded: false,
        purpose: 'Plans a deployment of objects of any stack, which it matches by name. Changes nothing.',
        body: 'WantedStack',
        answer: 'StackPlan',
      },
      async (call, state) => sendPlan(server, engines, call, state, ANY_STACK),
    ),
  ]
}

/** A plan must see the same specs as the release that follows it. */
function forVersion<T extends { readonly Spec: ServiceSpec }>(services: readonly T[], call: Call): readonly T[] {
  return services.map((one) => ({ ...one, Spec: specForVersion(one.Spec, call.version) }))
}

async function sendPlan(
  server: ServerContext<StreamAccess>,
  engines: ClusterEngines,
  call: Call,
  state: ManagerState,
  stack: string,
): Promise<void> {
  const { view } = state
  const given = decodeJson(call, wantedStackDecoder)
  const wanted = { ...given, Services: forVersion(given.Services, call) }
  const plan = planStackDeployment(view, stack, wanted)
  if (call.rights.role !== 'admin') authorizePlan(view, call, wanted, plan.Actions)
  const answer =
    stack === ANY_STACK
      ? plan
      : { ...withRelease(view, call.rights, wanted, plan), Surplus: surplusObjects(view, wanted, plan) }
  if (isSentAsRelease(view, wanted, plan)) {
    const request = plannedRequest(view, wanted, plan)
    // Users read the plan of `up` before they stop Compose.
    const isOfUp = wanted.StartEnded === true
    for (const network of request.Networks ?? []) await checkReleasedNetwork(server, call, network, isOfUp)
    await tryDeployment(controlOf(server, state, call), call.caller, stack, request)
  }
  const specs = stack === ANY_STACK ? [] : authorizedSpecs(wanted, plan)
  const unlisted = specsWithUnlistedVolumes(view, specs)
  const findings = await askNodes(engines, nodeQuestions(view, [...specs, ...unlisted], call.rights.role === 'admin'))
  const dropped = given.Services.flatMap(({ Spec }) => droppedKeyWarnings(Spec, call.version))
  const Warnings = [...(answer.Warnings ?? []), ...dropped, ...mountWarnings(view, specs, findings, wanted.Folders)]
  sendJson(call, 200, {
    ...answer,
    ImageVolumes: imageVolumesOf(specs, findings),
    ...(unlisted.length > 0 && { UnlistedVolumes: imageVolumesOf(unlisted, findings) }),
    FeatureLevel: view.cluster()?.featureLevel,
    ...(Warnings.length > 0 && { Warnings }),
  })
}
