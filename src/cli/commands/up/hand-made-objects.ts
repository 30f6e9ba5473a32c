// A checkout often has a sample in place of the real users or certificate. So `up` keeps a secret or config that a route reads and that
// somebody has created by hand, even if the project declares a file for it.

import type { PayloadKind } from '../../../api/http/route-uses.ts'
import type { ComposeModel, FileObjectModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { place } from '../../compose/node.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { serviceReferences } from './project-defaults.ts'
import { type Reading, type RouteSite, routeReadings } from './route-readings.ts'

export interface HandMadeSite extends RouteSite {
  /** false if the plan gives no service a route, as that of a one-off command */
  readonly deploysRoutes: boolean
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
  const given = kind === 'secret' ? model.secrets : model.configs
  const nameOf = (key: string, { name }: FileObjectModel): string => name || scopedName(stack, key)
  const declared = [...given].filter(([, { external }]) => !external)
  const names = declared.map(([key, object]) => nameOf(key, object))
  const readings = await routeReadings(client, kind, model, names, site)
  const mounted = new Set(serviceReferences(model, kind).map(({ source }) => source))
  const objects = new Map(given)
  const notes = new Set<string>()
  for (const { hiding } of readings)
    if (hiding) notes.add(hidingWarning(kind, stack, hiding, declared[names.indexOf(hiding.front)]?.[0]))
  for (const [key, object] of declared) {
    const found = readings.flatMap(({ exposed, handMade }) => (exposed.includes(nameOf(key, object)) && handMade) || [])
    const handMade = found.find(({ rival }) => rival !== undefined) ?? found[0]
    if (!handMade) continue
    const { name, isRead, rival } = handMade
    if (rival !== undefined && site.deploysRoutes)
      throw new CliError(
        `${place(object.at)}: the route could mean the project's ${kind} ${key}, or the ${kind} ${name}, which was created by hand and which service ${rival} uses. For the project's, ${toFile(stack, key)}. For the other, replace its definition by "${key}: {external: true, name: ${name}}". Nothing was changed.`,
      )
    notes.add(
      `${place(object.at)}: the route ${isRead ? 'keeps' : 'gets'} the ${kind} ${name}, which was created by hand. To switch to the project's ${kind} ${key}, ${toFile(stack, key)}`,
    )
    // Containers get the file, as under Compose, by a name that no route means.
    if (mounted.has(key)) objects.set(key, { ...object, name: scopedName(stack, fileKey(key)) })
    else objects.delete(key)
    // As an external one, it also outlives `down`, after which the next `up` would take the file.
    objects.set(`${key} by hand`, { external: true, name, at: object.at })
  }
  return { objects, notes: [...notes] }
}

/** @param key undefined if the project no longer has the contents */
function hidingWarning(
  kind: PayloadKind,
  stack: string,
  { front, behind }: NonNullable<Reading['hiding']>,
  key: string | undefined,
): string {
  const warning = `WARNING: a route reads the ${kind} ${front} from the project's files, not ${behind}, which was created by hand.`
  const remove = `remove ${front === behind ? 'the later versions' : `${front} and its versions`} (${front}.2, ...) with "${PROGRAM} ${kind} rm"`
  if (key !== undefined)
    return `${warning} To stay with the project's ${kind} ${key}, ${toFile(stack, key)}. To return to ${behind} without downtime, deploy that edit, ${remove}, and deploy again without the edit`
  // The cluster does not remove the last version of a name that a route reads.
  return `${warning} To return to ${behind}, ${front === behind ? remove : `run "${PROGRAM} down" and then "${PROGRAM} up"`}`
}

function toFile(stack: string, key: string): string {
  return `give it "name: ${scopedName(stack, fileKey(key))}", and put ${fileKey(key)} into the route's label`
}

function fileKey(key: string): string {
  return `${key}-file`
}
