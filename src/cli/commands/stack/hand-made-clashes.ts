// Finds the secrets and configs of a project that compete for a route with one created by hand, and words the edits that settle it.

import { namesInLabels, type PayloadKind } from '../../../api/http/route-uses.ts'
import type { ComposeModel, FileObjectModel } from '../../compose/model.ts'
import { scopedName, stackLabels } from '../../compose/names.ts'
import { type ApiClient, restrictedRole } from '../../docker/client.ts'
import { PROGRAM } from '../../line/program.ts'
import { type HandMade, type Reading, type RouteSite, routeReadings } from './route-readings.ts'
import { stackServices } from './stack-objects.ts'

/** An object of the project that would take the place of one created by hand. */
interface Clash extends HandMade {
  readonly key: string
  readonly object: FileObjectModel
}

/** `warnings` are about the objects that an earlier deployment has replaced already. */
export async function handMadeClashes(
  client: ApiClient,
  kind: PayloadKind,
  model: ComposeModel,
  site: RouteSite,
): Promise<{ readonly clashes: readonly Clash[]; readonly warnings: readonly string[] }> {
  const declared = [...(kind === 'secret' ? model.secrets : model.configs)].filter(([, { external }]) => !external)
  const names = declared.map(([key, { name }]) => name || scopedName(site.stack, key))
  const readings = await routeReadings(client, kind, model, names, site)
  const warnings = readings.flatMap(({ hiding }) =>
    hiding ? hidingWarning(kind, site.stack, hiding, declared[names.indexOf(hiding.front)]?.[0]) : [],
  )
  const clashes = declared.flatMap(([key, object], at) => {
    const found = readings.flatMap(({ exposed, handMade }) => (exposed.includes(names[at]!) && handMade) || [])
    const handMade = found.find(({ rival }) => rival !== undefined) ?? found[0]
    return handMade ? { ...handMade, key, object } : []
  })
  return { clashes, warnings: [...new Set(warnings)] }
}

/** For `stack deploy`, which takes the project's files as Docker does. */
export async function handMadeWarnings(
  client: ApiClient,
  model: ComposeModel,
  stack: string,
  only: readonly string[],
): Promise<readonly string[]> {
  const labels = [...model.services.values()].map(({ deploy }) => stackLabels(stack, deploy?.labels))
  const kinds = (['secret', 'config'] as const).filter((kind) =>
    labels.some((one) => namesInLabels('', one, kind).length > 0),
  )
  if (kinds.length === 0) return []
  const site = {
    stack,
    selected: only.length > 0 ? only : [...model.services.keys()],
    current: (await stackServices(client, stack)).map(({ Spec }) => Spec),
    isAdmin: (await restrictedRole(client)) === undefined,
  }
  const texts: string[] = []
  for (const kind of kinds) {
    const { clashes, warnings } = await handMadeClashes(client, kind, model, site)
    texts.push(...warnings)
    for (const { key, name, rival } of clashes)
      if (rival === undefined)
        texts.push(
          `WARNING: the project's ${kind} ${key} replaces ${name}, which was created by hand, in a route. To keep that one, ${toExternal(key, name)}`,
        )
  }
  return texts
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
    return `${warning} To stay with the project's ${kind} ${key}, ${toFile(stack, key)}. To return to ${behind} without downtime, deploy that edit, ${remove}, and run "${PROGRAM} up" without the edit`
  // The cluster does not remove the last version of a name that a route reads.
  return `${warning} To return to ${behind}, ${front === behind ? remove : `run "${PROGRAM} down" and then "${PROGRAM} up"`}`
}

export function toFile(stack: string, key: string): string {
  return `give it "name: ${scopedName(stack, fileKey(key))}", and put ${fileKey(key)} into the route's label`
}

export function toExternal(key: string, name: string): string {
  return `replace the project's definition by "${key}: {external: true, name: ${name}}"`
}

export function fileKey(key: string): string {
  return `${key}-file`
}
