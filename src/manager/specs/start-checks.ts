// Refuses values with which no task of a service could start. Docker accepts them, and then every task fails, after the update has already
// stopped a running task. A value that the service already has is never refused, so that it can still be updated and scaled.

import { constants } from 'node:os'
import { LIMITS } from '../../api/limits.ts'
import { isVolumeName } from '../../api/mounts/data-mounts.ts'
import type { ContainerSpec, MountSpec, SecretReference, ServiceSpec } from '../../api/spec.ts'
import { variableOf, variableTargetProblem, variableValueProblem } from '../../api/specs/secret-variables.ts'
import { packedMountsProblem } from '../../api/stacks/project-files.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import type { StoreView } from '../store/types.ts'

/**
 * The stop signals that the engine accepts beyond the names that Node.js knows: a number other than 0, the alias CLD, and real-time
 * signals.
 */
const OTHER_SIGNAL =
  /^(?:[-+]?0*[1-9]\d{0,17}|(?:SIG)?(?:CLD|RTMIN(?:\+(?:[1-9]|1[0-5]))?|RTMAX(?:-(?:[1-9]|1[0-4]))?))$/

/** @throws {CodedError} INVALID_ARGUMENT */
export function checkStart(view: StoreView, spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const found = problemsOf(view, spec)
  if (found.length === 0) return
  const known = new Set(before ? problemsOf(view, before) : [])
  const problem = found.find((one) => !known.has(one))
  if (problem !== undefined) throw invalidArgument(`ContainerSpec: ${problem}`)
}

function problemsOf(view: StoreView, spec: ServiceSpec): readonly string[] {
  const container = spec.TaskTemplate?.ContainerSpec ?? {}
  const { StopSignal, Mounts = [], Secrets = [] } = container
  return [
    ...(StopSignal && !isSignal(StopSignal) ? [`invalid stop signal ${quote(StopSignal)}`] : []),
    ...Mounts.flatMap((mount) => [targetProblem(mount) ?? [], sourceProblem(view, mount) ?? []].flat()),
    ...sizeProblems(view, container),
    ...Secrets.flatMap((reference) => variableProblem(view, reference) ?? []),
    ...[packedMountsProblem(container) ?? []].flat(),
  ]
}

/** Checks a secret that becomes an environment variable. A value from a driver or a template is not known yet, so it is not checked. */
function variableProblem(view: StoreView, reference: SecretReference): string | undefined {
  const variable = variableOf(reference)
  if (variable === undefined) return variableTargetProblem(reference)
  const { Name = '', Data, Templating } = view.get('secret', reference.SecretID ?? '')?.spec ?? {}
  return Data && !Templating?.Name ? variableValueProblem(Name, variable, Buffer.from(Data, 'base64')) : undefined
}

function isSignal(text: string): boolean {
  const name = text.toUpperCase()
  return Object.hasOwn(constants.signals, name.replace(/^(?:SIG)?/, 'SIG')) || OTHER_SIGNAL.test(name)
}

/** Values with templates are not checked, because each task expands them differently. */
const isTemplate = (text: string): boolean => text.includes('{{')

function targetProblem({ Type, Target = '' }: MountSpec): string | undefined {
  if (Type === 'npipe' || Target.startsWith('{{')) return undefined
  if (/^\/+$/.test(Target)) return 'invalid mount target, must not be /'
  return Target.startsWith('/') ? undefined : `invalid mount target, must be an absolute path: ${quote(Target)}`
}

function sourceProblem(
  view: StoreView,
  { Type = 'volume', Source = '', VolumeOptions }: MountSpec,
): string | undefined {
  if (isTemplate(Source)) return undefined
  if (Type === 'bind' && !Source.startsWith('/')) {
    return `invalid bind mount source, must be an absolute path: ${quote(Source)}`
  }
  if (Type === 'tmpfs' && Source !== '') return `invalid tmpfs source, must be empty: ${quote(Source)}`
  // A volume name of one letter passes, although the engine will refuse it: tests of Docker's API clients store such services without
  // running them.
  if (Type !== 'volume' || /^[a-zA-Z0-9]?$/.test(Source) || isVolumeName(Source)) return undefined
  // Do not check the name if a volume plugin may get it, because plugins have their own rules. If the mount names no driver, any plugin
  // may.
  const driver = VolumeOptions?.DriverConfig?.Name
  if (driver ? driver !== 'local' : hasVolumePlugin(view)) return undefined
  const hint = Source.includes('/') ? '; a directory of the node needs a mount of type bind' : ''
  return `invalid volume name ${quote(Source)}: must be 2 to 255 of [a-zA-Z0-9_.-] and begin with a letter or digit${hint}`
}

function hasVolumePlugin(view: StoreView): boolean {
  return view
    .list('node')
    .some(({ description }) =>
      description.Engine?.Plugins?.some(({ Type, Name }) => Type === 'Volume' && Name !== 'local'),
    )
}

function sizeProblems(view: StoreView, { Env = [], Command = [], Args = [] }: ContainerSpec): readonly string[] {
  const isTooLong = (text: string): boolean => Buffer.byteLength(text) > LIMITS.argumentBytes
  // If several variables have the same name, the last one counts. An entry without `=` sets no variable.
  const variables = new Map(Env.map((entry) => [entry.split('=', 1)[0] ?? '', entry]))
  const tooLong = [
    ...[...variables].flatMap(([name, entry]) =>
      entry !== name && isTooLong(entry) && !isTemplate(entry) ? [`variable ${name}`] : [],
    ),
    ...([...Command, ...Args].some(isTooLong) ? ['an argument of the command'] : []),
  ]
  if (tooLong.length === 0 || mayHaveLargePages(view)) return []
  return tooLong.map((what) => `${what} is too long for Linux: ${LIMITS.argumentBytes} bytes at most; use a config`)
}

/**
 * Whether some node may accept longer arguments. Linux limits an argument to 32 memory pages, nodes do not report their page size, and only
 * on x86 is that size fixed.
 */
function mayHaveLargePages(view: StoreView): boolean {
  return view
    .list('node')
    .some(({ description }) => /^(?!x86_64$|amd64$)./.test(description.Platform?.Architecture ?? ''))
}
