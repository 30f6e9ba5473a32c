// A checkout often has a sample in place of the real users or certificate. So `up` keeps a secret or config that a route reads and that
// somebody has created by hand, even if the project declares a file for it.

import { labelRoutes } from '../../../api/http/route-labels.ts'
import { kindOf, meantNames, namesInLabels, type PayloadKind, usesOf } from '../../../api/http/route-uses.ts'
import type { SecretJson } from '../../../api/responses/docker-json.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { BY_HAND_LABEL, STACK_LABEL, VERSION_OF_LABEL } from '../../../api/stacks/stack-plan.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { ComposeModel, FileObjectModel } from '../../compose/model.ts'
import { scopedName, stackLabels } from '../../compose/names.ts'
import { place } from '../../compose/node.ts'
import type { ApiClient } from '../../docker/client.ts'
import { PROGRAM } from '../../line/program.ts'
import { allSpecs } from './deployed-project.ts'
import { serviceReferences } from './project-defaults.ts'

export interface HandMadeSite {
  readonly stack: string
  readonly selected: readonly string[]
  readonly current: readonly ServiceSpec[]
  readonly isAdmin: boolean
}

export interface KeepingModel {
  readonly model: ComposeModel
  /** one line for each file that a route does not get, and for each object that an earlier deployment has hidden */
  readonly notes: readonly string[]
}

/** What the name in a route's label stands for now. */
interface Reading {
  /** the names under which a new object would replace the one that the route reads */
  readonly exposed: readonly string[]
  /** the object that the route reads, if it was created by hand */
  readonly handMade: string | undefined
  /** an object of the project that the route reads, and one created by hand that it would read otherwise */
  readonly hiding: { readonly front: string; readonly behind: string } | undefined
}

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
  const readings = await readingsOf(client, kind, model, names, site)
  const mounted = new Set(serviceReferences(model, kind).map(({ source }) => source))
  const toFile = (key: string): string =>
    `give it "name: ${scopedName(stack, fileKey(key))}", and put ${fileKey(key)} into the route's label`
  const objects = new Map(given)
  const notes = new Set<string>()
  for (const { hiding } of readings) {
    if (!hiding) continue
    const [key] = declared[names.indexOf(hiding.front)] ?? []
    notes.add(
      `WARNING: a route reads the ${kind} ${hiding.front} from the project's files, not ${hiding.behind}, which was created by hand. To return to that one, run "${PROGRAM} down" and then "${PROGRAM} up"${key === undefined ? '' : `. To stay with the project's ${kind} ${key}, ${toFile(key)}`}`,
    )
  }
  for (const [key, object] of declared) {
    const name = readings.find(({ exposed, handMade }) => handMade && exposed.includes(nameOf(key, object)))?.handMade
    if (name === undefined) continue
    notes.add(
      `${place(object.at)}: the route keeps the ${kind} ${name}, which was created by hand. To switch to the project's ${kind} ${key}, ${toFile(key)}`,
    )
    // Containers get the file, as under Compose, by a name that no route means.
    if (mounted.has(key)) objects.set(key, { ...object, name: scopedName(stack, fileKey(key)) })
    else objects.delete(key)
    // As an external one, it also outlives `down`, after which the next `up` would take the file.
    objects.set(`${key} by hand`, { external: true, name, at: object.at })
  }
  return { objects, notes: [...notes] }
}

function fileKey(key: string): string {
  return `${key}-file`
}

/**
 * The readings of the routes that exist after the deployment.
 * @param declared the names of the objects whose contents the project has
 */
async function readingsOf(
  client: ApiClient,
  kind: PayloadKind,
  { services }: ComposeModel,
  declared: readonly string[],
  { stack, selected, current, isAdmin }: HandMadeSite,
): Promise<readonly Reading[]> {
  const ofFiles = [...services.values()].map(({ deploy }) => stackLabels(stack, deploy?.labels))
  const written = (labels: Labels): readonly string[] => namesInLabels('', labels, kind)
  if (declared.length === 0 && ofFiles.flatMap(written).length === 0) return []
  const stored = await client.json<readonly SecretJson[]>('GET', `/${kind}s`)
  const mayBeShared = declared.some((name) => versionsOf(stored, name).some(isHandMade))
  const replaced = new Set(selected.map((key) => scopedName(stack, key)))
  const staying = (mayBeShared ? await allSpecs(client) : current).filter(({ Name = '' }) => !replaced.has(Name))
  // A deployer sees no object outside the stack. But the cluster accepts no route without its object, so a deployed one proves it.
  const uses = (isAdmin ? [] : current).flatMap(({ Labels }) => labelRoutes(Labels).routes.flatMap(usesOf))
  const unseen = uses.flatMap((use) => (kindOf(use) === kind ? use.name : []))
  return [...ofFiles, ...staying.map(({ Labels = {} }) => Labels)].flatMap((labels) =>
    written(labels).map((name): Reading => {
      const meant = meantNames(labels[STACK_LABEL], name)
      const [read, ...others] = meant.flatMap((one) => versionsOf(stored, one))
      if (!read) return { exposed: meant, handMade: unseen.includes(name) ? name : undefined, hiding: undefined }
      const front = baseName(read)
      const exposed = meant.slice(0, meant.findIndex((one) => versionsOf(stored, one).length > 0) + 1)
      if (isHandMade(read)) return { exposed, handMade: read.Spec.Name, hiding: undefined }
      const behind = others.find(({ Spec }) => Spec.Labels?.[STACK_LABEL] === undefined)?.Spec.Name
      const isOfProject = read.Spec.Labels?.[STACK_LABEL] === stack
      return { exposed, handMade: undefined, hiding: behind && isOfProject ? { front, behind } : undefined }
    }),
  )
}

/** Newest first, as routes choose them. */
function versionsOf(stored: readonly SecretJson[], name: string): readonly SecretJson[] {
  return stored
    .filter((one) => one.Spec.Name === name || baseName(one) === name)
    .sort((a, b) => parseTime(b.CreatedAt ?? '') - parseTime(a.CreatedAt ?? ''))
}

function baseName({ Spec }: SecretJson): string {
  return Spec.Labels?.[VERSION_OF_LABEL] ?? Spec.Name ?? ''
}

function isHandMade({ Spec: { Labels = {} } }: SecretJson): boolean {
  return Labels[STACK_LABEL] === undefined || Labels[BY_HAND_LABEL] !== undefined
}
