// A checkout often has a sample in place of the real users or certificate. So `up` keeps a secret or config that a route reads and that
// somebody has created by hand, even if the project declares a file for it. But a route that has read the file beside that object
// before `down` gets the file again.

import type { PayloadKind } from '../../../api/http/route-uses.ts'
import type { PassedOver } from '../../../api/rbac/moved-in.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { place } from '../../compose/node.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { fileKey, handMadeClashes, toExternal, toFile } from '../stack/hand-made-clashes.ts'
import type { RouteSite } from '../stack/route-readings.ts'
import { serviceReferences } from './project-defaults.ts'

export interface HandMadeSite extends RouteSite {
  /** false if the plan gives no service a route, as that of a one-off command */
  readonly deploysRoutes: boolean
  readonly passedOver: readonly PassedOver[]
}

export interface KeepingModel {
  readonly model: ComposeModel
  /** one line for each file that a route does not get, and for each object that an earlier deployment has hidden */
  readonly notes: readonly string[]
}

/** @throws {CliError} if a new route's name could mean the project's file as well as the object of a service outside the stack */
export async function keepingHandMade(
  client: ApiClient,
  model: ComposeModel,
  site: HandMadeSite,
): Promise<KeepingModel> {
  const secrets = await keeping(client, 'secret', model, site)
  const configs = await keeping(client, 'config', model, site)
  return {
    model: { ...model, secrets: secrets.objects, configs: configs.objects },
    notes: [...secrets.notes, ...configs.notes],
  }
}

async function keeping(
  client: ApiClient,
  kind: PayloadKind,
  model: ComposeModel,
  site: HandMadeSite,
): Promise<{ readonly objects: ComposeModel['secrets']; readonly notes: readonly string[] }> {
  const { stack } = site
  const { clashes, warnings } = await handMadeClashes(client, kind, model, site)
  const mounted = new Set(serviceReferences(model, kind).map(({ source }) => source))
  const objects = new Map(kind === 'secret' ? model.secrets : model.configs)
  const notes = [...warnings]
  for (const { key, object, name, id, isRead, rival } of clashes) {
    if (!isRead && object.name !== name && site.passedOver.some(({ ID }) => ID === id)) {
      notes.push(
        `${place(object.at)}: the route gets the project's ${kind} ${key} as before, not ${name}, which was created by hand. To switch to that one, ${toExternal(key, name)}`,
      )
      continue
    }
    if (rival !== undefined && site.deploysRoutes)
      throw new CliError(
        `${place(object.at)}: the route could mean the project's ${kind} ${key}, or the ${kind} ${name}, which was created by hand and which service ${rival} uses. For the project's, ${toFile(stack, key)}. For the other, ${toExternal(key, name)}. Nothing was changed.`,
      )
    notes.push(
      `${place(object.at)}: the route ${isRead ? 'keeps' : 'gets'} the ${kind} ${name}, which was created by hand. To switch to the project's ${kind} ${key}, ${toFile(stack, key)}`,
    )
    // Containers get the file, as under Compose, by a name that no route means.
    if (mounted.has(key)) objects.set(key, { ...object, name: scopedName(stack, fileKey(key)) })
    else objects.delete(key)
    // As an external one, it also outlives `down`, after which the next `up` would take the file.
    objects.set(`${key} by hand`, { external: true, name, at: object.at })
  }
  return { objects, notes }
}
