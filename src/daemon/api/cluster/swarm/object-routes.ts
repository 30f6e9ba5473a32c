// The routes below /nodes, /secrets and /configs. The route that removes a node is in retirement-routes.ts.

import type { ObjectsByKind } from '../../../../api/objects.ts'
import type { ConfigSpec, SecretSpec } from '../../../../api/spec.ts'
import type { Decoder } from '../../../../api/validation/decode.ts'
import { configSpecDecoder, nodeSpecDecoder, secretSpecDecoder } from '../../../../api/validation/object-decoders.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { listNodes, NODE_FILTERS, updateNode } from '../../../../manager/control/cluster/nodes.ts'
import { parseFilters } from '../../../../manager/control/filters.ts'
import {
  CONFIG_FILTERS,
  createConfig,
  createSecret,
  listSecretsOrConfigs,
  removeUnused,
  SECRET_FILTERS,
  updateLabels,
} from '../../../../manager/control/secrets-configs.ts'
import { encodeConfig, encodeNode, encodeSecret } from '../../../../manager/render/render.ts'
import { find } from '../../../../manager/store/lookup.ts'
import { versionText } from '../../../engine/api-version.ts'
import {
  type Call,
  decodeJson,
  encodeEach,
  parameter,
  sendEmpty,
  sendJson,
  sendJsonText,
  sendList,
  versionParameter,
} from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import { observationOf } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

/**
 * The routes below /nodes. The leader answers them, because only the leader knows which managers are reachable. No route handles the id
 * `self`, because the docker CLI replaces it by the id from /info.
 */
export function nodeRoutes(server: ServerContext): readonly Route[] {
  return [
    leaderRoute('GET', '/nodes', { action: 'read', object: 'node' }, async (call, state) => {
      const nodes = listNodes(state.view, parseFilters(parameter(call, 'filters'), NODE_FILTERS))
      const observation = observationOf(state)
      const encoded = encodeEach(nodes, (node) => encodeNode(node, observation))
      await sendList(call, server.clock, encoded)
    }),
    leaderRoute('GET', '/nodes/{id}', { action: 'read', object: 'node' }, async (call, state) =>
      sendJsonText(call, 200, encodeNode(find(state.view, 'node', call.id), observationOf(state))),
    ),
    leaderRoute('POST', '/nodes/{id}/update', { action: 'administer', object: 'node' }, async (call, state) => {
      const version = versionParameter(call, 'node')
      const spec = decodeJson(call, nodeSpecDecoder)
      await updateNode(controlOf(server, state, call), observationOf(state), call.id, version, spec)
      sendEmpty(call, 200)
    }),
  ]
}

function templatingSince137(call: Call, what: string, templating: unknown): void {
  if (templating !== undefined && call.version < 37) {
    throw refusal(`${what} templating is not supported on the specified API version: ${versionText(call.version)}`)
  }
}

/** The parts in which the routes for secrets differ from those for configs. */
interface Collection<K extends 'secret' | 'config', Spec> {
  readonly kind: K
  readonly filters: readonly string[]
  readonly decoder: Decoder<Spec>
  readonly create: (context: ReturnType<typeof controlOf>, spec: Spec) => Promise<string>
  readonly encode: (object: ObjectsByKind[K]) => string
}

function routesOf<K extends 'secret' | 'config', Spec extends SecretSpec | ConfigSpec>(
  server: ServerContext,
  { kind, filters, decoder, create, encode }: Collection<K, Spec>,
): readonly Route[] {
  return [
    managerRoute('GET', `/${kind}s`, { action: 'read', object: kind }, async (call, state) => {
      const objects = listSecretsOrConfigs(state.view, kind, parseFilters(parameter(call, 'filters'), filters))
      await sendList(call, server.clock, encodeEach(objects, encode))
    }),
    leaderRoute('POST', `/${kind}s/create`, { action: 'deploy', object: kind }, async (call, state) => {
      const spec = decodeJson(call, decoder, { untyped: true })
      templatingSince137(call, kind, spec.Templating)
      sendJson(call, 201, { ID: await create(controlOf(server, state, call), spec) })
    }),
    managerRoute('GET', `/${kind}s/{id}`, { action: 'read', object: kind }, async (call, state) =>
      sendJsonText(call, 200, encode(find(state.view, kind, call.id))),
    ),
    leaderRoute('POST', `/${kind}s/{id}/update`, { action: 'deploy', object: kind }, async (call, state) => {
      const spec = decodeJson(call, decoder, { untyped: true })
      await updateLabels(controlOf(server, state, call), kind, call.id, versionParameter(call, kind), spec)
      sendEmpty(call, 200)
    }),
    leaderRoute('DELETE', `/${kind}s/{id}`, { action: 'deploy', object: kind }, async (call, state) => {
      await removeUnused(controlOf(server, state, call), kind, call.id)
      sendEmpty(call, 204)
    }),
  ]
}

export function secretRoutes(server: ServerContext): readonly Route[] {
  return routesOf(server, {
    kind: 'secret',
    filters: SECRET_FILTERS,
    decoder: secretSpecDecoder,
    create: createSecret,
    encode: encodeSecret,
  })
}

export function configRoutes(server: ServerContext): readonly Route[] {
  return routesOf(server, {
    kind: 'config',
    filters: CONFIG_FILTERS,
    decoder: configSpecDecoder,
    create: createConfig,
    encode: encodeConfig,
  })
}
