// A checkout may lack the file of a secret or config that only a route names, because somebody has made the object by hand. The project is
// then deployed without that object, and the route reads the one that the cluster has. As in Compose, the objects of services that
// are not selected need no contents either.

import { namesInLabels, type PayloadKind } from '../../../api/http/route-uses.ts'
import { ValueError } from '../../../lib/go-text/strconv.ts'
import type { ComposeModel, FileObjectModel } from '../../compose/model.ts'
import { scopedName, stackLabels } from '../../compose/names.ts'
import { place } from '../../compose/node.ts'
import { isPipe, readBytes } from '../../line/text-file.ts'
import { serviceReferences } from './project-defaults.ts'

export interface ReadableModel {
  readonly model: ComposeModel
  /** one line for each omitted object that a selected service names */
  readonly unread: readonly string[]
}

/** @param model has only the secrets and configs that its services or their routes use */
export function withReadableRouteFiles(stack: string, model: ComposeModel, selected: readonly string[]): ReadableModel {
  const unread: string[] = []
  const labels = selected.map((key) => stackLabels(stack, model.services.get(key)?.deploy?.labels))
  const chosen = { ...model, services: new Map([...model.services].filter(([key]) => selected.includes(key))) }
  const readable = (kind: PayloadKind, objects: ComposeModel['secrets']): ComposeModel['secrets'] => {
    const needed = new Set(serviceReferences(chosen, kind).map(({ source }) => source))
    const routed = new Set(labels.flatMap((own) => namesInLabels(stack, own, kind)))
    const kept = new Map(objects)
    for (const [key, object] of objects) {
      if (needed.has(key)) continue
      const name = object.name || scopedName(stack, key)
      if (object.fault && !routed.has(name)) kept.delete(key)
      const fault = readFault(object)
      if (fault === undefined) continue
      kept.delete(key)
      if (routed.has(name))
        unread.push(`${place(object.at)}: ${fault}, so the ${kind} ${name} is neither created nor renewed`)
    }
    return kept
  }
  const [secrets, configs] = [readable('secret', model.secrets), readable('config', model.configs)]
  return { model: { ...model, secrets, configs }, unread }
}

/** A pipe is not tried, because that would use up its contents. */
function readFault({ file, external }: FileObjectModel): string | undefined {
  try {
    if (file && !external && !isPipe(file)) readBytes(file)
    return undefined
  } catch (error) {
    if (error instanceof ValueError) return error.message
    throw error
  }
}
