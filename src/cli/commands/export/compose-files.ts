// The texts that an export adds to the project's files, so that `docker compose up` needs no flag. Pure.

import { join, resolve } from 'node:path'
import type { ComposeModel, FileObjectModel } from '../../compose/model.ts'
import { configTree } from '../../compose/write-config.ts'
import { fileText } from '../compose/config.ts'
import { freeName } from './layout.ts'
import { plainTarget } from './mount-origins.ts'
import { DEPLOYED_PROFILE, type ExportPlan, exportedName, overrideText, valuePlace } from './override.ts'
import type { ReadProject } from './read-project.ts'

export interface AddedFile {
  readonly place: string
  readonly text: string
  readonly mode: number
  /** The text follows that of the project's file, if it has one. */
  readonly isAppended?: true
}

export function composeFiles(plan: ExportPlan): readonly AddedFile[] {
  const { project } = plan
  const name = exportedName(project.stack)
  const file = (stem: string, text: string): AddedFile => ({ place: addedName(stem, project), text, mode: 0o600 })
  const merged = project.whyMerged
    ? [file('merged', fileText(name, configTree(resolved(project.model), true), 'yaml', false))]
    : []
  const heading = '# Written by swarmctl export. It mounts the exported data, and names the images that ran.\n'
  const added = [...merged, file('export', heading + overrideText(plan))]
  const settings = `
# Added by swarmctl export.
COMPOSE_PROJECT_NAME=${name}
COMPOSE_PATH_SEPARATOR=:
COMPOSE_FILE=${[...project.files, ...added.map(({ place }) => place)].join(':')}
COMPOSE_PROFILES=${DEPLOYED_PROFILE}
`
  const dotEnv: AddedFile = { place: '.env', text: settings, mode: 0o600, isAppended: true }
  return [...valueFiles(plan), ...ignoreFiles(plan), ...added, dotEnv]
}

/** Otherwise `COPY . .` would put the volumes into the image. */
function ignoreFiles({ project: { model, root }, layout }: ExportPlan): readonly AddedFile[] {
  const contexts = [...model.services.values()].map(
    ({ build }) => build && resolve(build.directory, build.context ?? '.'),
  )
  const text = `\n# Added by swarmctl export.\n${layout.extra}\n`
  return contexts.includes(root) ? [{ place: '.dockerignore', text, mode: 0o644, isAppended: true }] : []
}

/** The project may be an earlier export. */
export function addedName(stem: string, { root, exists }: ReadProject): string {
  return `${freeName(`compose.${stem}`, (name) => exists(join(root, `${name}.yaml`)))}.yaml`
}

/** Without what refers to variables and their files. */
function resolved(model: ComposeModel): ComposeModel {
  const services = [...model.services].map(([key, { env_file: _, build, ...service }]) => {
    const volumes = (service.volumes ?? []).map((mount) => ({
      ...mount,
      target: plainTarget(mount.target),
      ...(mount.type === 'bind' &&
        mount.relabel && { bind: { ...mount.bind, create_host_path: true, selinux: mount.relabel } }),
    }))
    return [key, { ...service, volumes, ...(build && { build: { ...build, args: build.argValues } }) }] as const
  })
  const plain = (objects: ComposeModel['secrets']): ComposeModel['secrets'] =>
    new Map([...objects].map(([key, { environment: _, ...object }]): [string, FileObjectModel] => [key, object]))
  return { ...model, services: new Map(services), secrets: plain(model.secrets), configs: plain(model.configs) }
}

/** A container's user must be able to read them, as in the cluster. */
function valueFiles(plan: ExportPlan): readonly AddedFile[] {
  return (['secrets', 'configs'] as const).flatMap((section) =>
    [...plan.project.model[section]].flatMap(([key, object]) => {
      const place = valuePlace(section, key, object, plan)
      return place && object.value !== undefined ? [{ place, text: object.value, mode: 0o444 }] : []
    }),
  )
}
