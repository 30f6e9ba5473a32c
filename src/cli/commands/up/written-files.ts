// What `up` does about mounted files that tasks have changed (api/mounts/written-files.ts): it refuses another version of such a file until
// the user has chosen one, and hands that choice to the nodes in a label.

import { LEVELS } from '../../../api/feature-levels.ts'
import {
  contentDigest,
  keptMounts,
  type WrittenFile,
  type WrittenFilesJson,
  writeChoices,
} from '../../../api/mounts/written-files.ts'
import { writerOf } from '../../../api/mounts/written-volume.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { decodePack } from '../../../api/stacks/file-pack.ts'
import { type PackedMount, WRITTEN_BY_LABEL } from '../../../api/stacks/project-files.ts'
import { STACK_LABEL, type StackPlan } from '../../../api/stacks/stack-plan.ts'
import type { WriteChoice } from '../../../api/stacks/write-choices.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import type { ApiClient } from '../../docker/client.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { refuseAll } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'
import { isNamedBy, type MountedPath } from './project-paths.ts'
import { upCommandText } from './up-command.ts'

export interface WrittenSite {
  readonly stack: string
  readonly paths: readonly MountedPath[]
  readonly current: readonly ServiceSpec[]
  readonly volumes: readonly VolumeJson[]
  readonly flags: Flags
  /** of the services with their deployed choices */
  readonly plan: StackPlan
}

interface KeptMount extends PackedMount {
  readonly spec: ServiceSpec
  readonly mounted: MountedPath
}

export const NAMED_FILES = 5

/** Says of each writable path with files what becomes of changes to it. A cluster of 0.9.0 keeps none, and knows no label for that. */
export async function withWriteFates(
  client: ApiClient,
  paths: readonly MountedPath[],
): Promise<readonly MountedPath[]> {
  const isWritable = ({ kind, uses }: MountedPath): boolean =>
    kind === 'files' && uses.some(({ mount }) => !mount.read_only)
  if (!paths.some(isWritable) || (await featureLevel(client)) < LEVELS.writtenFiles) return paths
  return paths.map((path) => (isWritable(path) ? { ...path, writes: path.isChosen ? 'dropped' : 'kept' } : path))
}

/**
 * Labels the mounts whose changes are dropped. An earlier choice stays, because a task may not have carried it out yet.
 * @param leaving the volumes that the user gives up. For a path that has become data, the label remembers that.
 */
export function withDeployedChoices(
  stack: string,
  desired: DesiredStack,
  paths: readonly MountedPath[],
  current: readonly ServiceSpec[],
  leaving: readonly string[],
): DesiredStack {
  return withSpecs(desired, (spec) => {
    const deployed = writeChoices(current.find(({ Name }) => Name === spec.Name)?.Labels)
    const choices = paths.flatMap((path) =>
      targetsOf(stack, path, spec).map((target) => {
        const chosen = deployed.get(target) === 'drop' ? undefined : deployed.get(target)
        return [target, path.writes === 'dropped' ? 'drop' : chosen] as const
      }),
    )
    const leaves = leaving.some((volume) => writerOf(volume)?.serviceName === spec.Name)
    const left = dataTargets(stack, paths, spec).filter((target) => leaves || deployed.get(target) === 'drop')
    return withChoices(spec, new Map([...choices, ...left.map((target) => [target, 'drop'] as const)]))
  })
}

export async function readWrittenFiles(context: Context, stack: string): Promise<WrittenFilesJson> {
  const client = await context.client()
  return await client.json<WrittenFilesJson>('GET', `/swarmd/stacks/${encodeURIComponent(stack)}/written-files`)
}

/** Where the service mounts paths that are data. */
export function dataTargets(stack: string, paths: readonly MountedPath[], { Name }: ServiceSpec): readonly string[] {
  return paths
    .flatMap(({ kind, uses }) => (kind === 'data' ? uses : []))
    .flatMap(({ service, mount: { target = '' } }) => (scopedName(stack, service) === Name ? target : []))
}

/** @throws {CliError} if the user has to choose between a written file and the project's */
export async function withSettledWrites(
  context: Context,
  desired: DesiredStack,
  site: WrittenSite,
): Promise<DesiredStack> {
  const { stack, paths, flags } = site
  const mounts = desired.services.flatMap(({ Spec: spec, Secrets }) =>
    keptMounts({ Secrets }, spec.Labels).flatMap((mount): readonly KeptMount[] => {
      const mounted = paths.find((path) => targetsOf(stack, path, spec).includes(mount.path))
      return mounted ? [{ ...mount, spec, mounted }] : []
    }),
  )
  const hasWriters = site.volumes.some(({ Labels }) => WRITTEN_BY_LABEL in Labels && Labels[STACK_LABEL] === stack)
  const newData = hasWriters ? paths.filter(({ kind, dataIn }) => kind === 'data' && !dataIn) : []
  if (mounts.length + newData.length === 0) return desired
  const written = await readWrittenFiles(context, stack)
  const isEdited = (mount: KeptMount): boolean => bringsNewPack(site, mount)
  const hasSilence = written.SilentNodes.length > 0
  const refusals = newData.flatMap((path) => droppedText(site, path, written.Files) ?? [])
  const choices = new Map<KeptMount, WriteChoice | undefined>()
  for (const mount of mounts) {
    const { name } = mount.mounted
    const sends = flags.list('send').some((given) => isNamedBy(given, mount.mounted))
    const keeps = flags.list('use-volume').some((volume) => writerOf(volume)?.serviceName === mount.spec.Name)
    const conflicts = conflictsOf(desired, mount, written.Files, sends)
    const earlier = isEdited(mount) ? undefined : writeChoices(mount.spec.Labels).get(mount.path)
    const unread = isEdited(mount) ? unreadVolume(site, written, mount.spec) : undefined
    // A node carries out a choice by itself, so one needs no answer.
    const mayConflict = conflicts.length > 0 || unread !== undefined || (hasSilence && sends)
    const choice = !mayConflict ? earlier : sends ? 'send' : keeps ? 'keep' : earlier
    if (conflicts.length > 0 && !choice) refusals.push(conflictText(mount, conflicts))
    else if (unread && !choice) refusals.push(unreadText(mount, unread))
    if (sends && !mayConflict && !isEdited(mount))
      context.stderr.write(`--send: ${printable(name)} has no edits, so ${mount.spec.Name} keeps what it has written\n`)
    choices.set(mount, choice)
  }
  refuseAll(refusals)
  if (hasSilence) context.stderr.write(`${silenceText(written, [...choices.values()])}\n`)
  return withSpecs(desired, (spec) => {
    const own = [...choices]
      .filter(([mount]) => mount.spec === spec)
      .map(([{ path }, choice]) => [path, choice] as const)
    return withChoices(spec, new Map([...writeChoices(spec.Labels), ...own]))
  })
}

/** A volume with written files of the service, whose node has not listed them. */
function unreadVolume(
  { volumes }: WrittenSite,
  { SilentNodes }: WrittenFilesJson,
  spec: ServiceSpec,
): VolumeJson | undefined {
  return volumes.find(({ Name, Node }) => SilentNodes.includes(Node) && writerOf(Name)?.serviceName === spec.Name)
}

/** Also without a new edit, because a written file may still hide an earlier one. */
function silenceText({ SilentNodes }: WrittenFilesJson, choices: readonly (WriteChoice | undefined)[]): string {
  const result =
    choices.length > 0 && choices.every((choice) => choice === 'send')
      ? "Where the project has edited one too, the project's version replaces it"
      : 'Those stay as they are, so an edit of one does not arrive without --send. The next up asks again'
  return `WARNING: ${printable(SilentNodes.join(', '))} did not say which mounted files its tasks have changed. ${result}`
}

/** A path that becomes data starts with the project's files, not with those that a replica has changed. */
function droppedText(
  { stack, flags }: WrittenSite,
  { name, uses }: MountedPath,
  all: readonly WrittenFile[],
): string | undefined {
  for (const { service, mount } of uses) {
    const own = all.filter(
      ({ Volume, Target }) => Target === mount.target && writerOf(Volume)?.serviceName === scopedName(stack, service),
    )
    const [first] = own
    if (!first || own.some(({ Volume }) => flags.list('leave-volume').includes(Volume))) continue
    const from = `${service}:${first.Target}${first.Path === '' ? '' : '/.'}`
    return [
      `${scopedName(stack, service)} has changed ${name} while it ran, and the new data would lack that.`,
      `To take the changes along, first run this while the service runs: ${shellText([PROGRAM, 'compose', 'cp', from, name])}`,
      `Then, or to go on without them, add: --leave-volume ${first.Volume}`,
    ]
      .map((line) => printable(line))
      .join('\n')
  }
  return undefined
}

function bringsNewPack({ current, plan }: WrittenSite, { spec, references }: KeptMount): boolean {
  const deployed = current.find(({ Name }) => Name === spec.Name)?.TaskTemplate?.ContainerSpec?.Secrets ?? []
  return plan.Actions.some(
    ({ Base, Name }) =>
      references.some(({ SecretName }) => SecretName === Base) &&
      !deployed.some(({ SecretName }) => SecretName === Name),
  )
}

/** None for a job. Its changes end with its task, and a new label would run it again. */
function targetsOf(stack: string, { uses, writes }: MountedPath, spec: ServiceSpec): readonly string[] {
  return (writes && !hasJobMode(spec) ? uses : []).flatMap(({ service, mount: { read_only, target = '' } }) =>
    !read_only && scopedName(stack, service) === spec.Name ? target : [],
  )
}

function withChoices(spec: ServiceSpec, choices: ReadonlyMap<string, WriteChoice | undefined>): ServiceSpec {
  const { [SERVICE.writtenFiles.label]: before, ...Labels } = spec.Labels ?? {}
  const made = [...choices].filter(([, choice]) => choice).sort(([a], [b]) => compareText(a, b))
  if (choices.size === 0) return before === undefined ? spec : { ...spec, Labels }
  return { ...spec, Labels: { ...Labels, [SERVICE.writtenFiles.label]: JSON.stringify(Object.fromEntries(made)) } }
}

/** @param sends The user may take back an earlier choice for the written file. */
function conflictsOf(
  { secrets }: DesiredStack,
  { spec, path, references }: KeptMount,
  all: readonly WrittenFile[],
  sends: boolean,
): readonly WrittenFile[] {
  const own = all.filter(({ Volume, Target }) => Target === path && writerOf(Volume)?.serviceName === spec.Name)
  if (own.length === 0) return []
  const parts = references.map(({ SecretName }) => secrets.find(({ Name }) => Name === SecretName)?.Data ?? '')
  const pack = decodePack(Buffer.concat(parts.map((part) => Buffer.from(part, 'base64'))))
  const entries = new Map(pack.map((entry) => [entry.path, entry]))
  return own.filter(
    ({ Path, Agreed }) => !(sends ? Agreed.slice(0, 1) : Agreed).includes(contentDigest(entries.get(Path))),
  )
}

function conflictText({ spec, mounted: { name } }: KeptMount, conflicts: readonly WrittenFile[]): string {
  const files = new Set(conflicts.map(({ Path }) => (Path === '' ? name : `${name}/${Path}`)))
  const [volume = ''] = conflicts.map(({ Volume }) => Volume).sort(compareText)
  const named = someOf([...files].sort(compareText), NAMED_FILES)
  return choiceText(
    `${spec.Name} has changed ${named} while it ran, and the project now brings another version.`,
    name,
    volume,
  )
}

function unreadText({ spec, mounted: { name } }: KeptMount, { Name, Node }: VolumeJson): string {
  return choiceText(
    `${Node} did not say which files ${spec.Name} has changed, so the edits of ${name} might not arrive. Try again when it answers, or choose now.`,
    name,
    Name,
  )
}

function choiceText(cause: string, name: string, volume: string): string {
  return [
    cause,
    `To replace what it has written with the project's version, run: ${upCommandText(['--send', name], [])}`,
    `To continue with what it has written, run: ${upCommandText(['--use-volume', volume], [])}`,
  ]
    .map((line) => printable(line))
    .join('\n')
}
