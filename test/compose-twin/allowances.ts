// The facts by which the twin recognises the rows of differences.ts. Each function returns undefined unless its row explains the mismatch.

import type { Command } from './commands.ts'
import type { Both, Facts, Mismatch, Outcome } from './facts.ts'
import { type Dependency, FILES, type Project, type Role, servicesOf } from './project.ts'

/** One command, with what was there before it and what it has left. */
export interface Step {
  readonly project: Project
  readonly command: Command
  readonly before: Both<Facts>
  readonly after: Both<Outcome>
}

/** What makes both sides equal again, so that the comparison can go on. */
export type Remedy =
  | { readonly kind: 'none' }
  /** `volume` is then copied. */
  | {
      readonly kind: 'command'
      readonly side: keyof Both<unknown>
      readonly command: Command
      readonly volume?: string
    }
  /** Compose's volume gets the files that ours has. */
  | { readonly kind: 'copy'; readonly volume: string }
  /** Likewise for a named volume that Compose has deleted. */
  | { readonly kind: 'restore'; readonly volume: string }

const NONE: Remedy = { kind: 'none' }

/** With `-v`, the first command comes again, for the named volumes that a container of another profile has held. */
export function otherProfiles(command: Command, project: Project): readonly Command[] {
  const { verb, files, profiles, flags, names } = command
  const hasOthers = servicesOf(project, files).some(({ profile }) => profile && !profiles.includes(profile))
  if (verb !== 'down' || names.length > 0 || !hasOthers) return []
  return [{ ...command, profiles: ['*'], flags: [] }, ...(flags.includes('--volumes') ? [command] : [])]
}

/** Compose has refused, so it gets the command again with the file that has the name. */
export function foreignName(_: Mismatch, { project, command, before, after }: Step): Remedy | undefined {
  const { verb, files, names } = command
  const lacking = names.filter((name) => !servicesOf(project, files).some((one) => one.name === name))
  const areDeployed = lacking.length > 0 && lacking.every((name) => before.swarmctl.services[name]!.exists)
  const isRefused = files.length > 0 && after.compose.code === 1 && after.swarmctl.code === 0
  if (verb === 'up' || verb === 'run' || !areDeployed || !isRefused) return undefined
  // As in `endedService`, our `rm` leaves a service that has ended by itself.
  const taken = names.filter((name) => verb !== 'rm' || !after.swarmctl.services[name]!.exists)
  return taken.length > 0
    ? { kind: 'command', side: 'compose', command: { ...command, files: FILES, names: taken } }
    : NONE
}

export function failedService({ fact, compose, swarmctl }: Mismatch, step: Step): Remedy | undefined {
  const waits = ['up', 'start', 'restart'].includes(step.command.verb)
  const hasFailed = hasFlopped(step, step.after.swarmctl)
  return fact === 'exit code' && compose === '0' && swarmctl === '1' && waits && hasFailed ? NONE : undefined
}

export function completedJob({ fact, of, swarmctl }: Mismatch, step: Step): Remedy | undefined {
  const { command } = step
  if (fact !== 'starts' || swarmctl !== '' || roleOf(step, of) !== 'job') return undefined
  const isAsked = command.verb === 'restart' || (command.verb === 'up' && command.names.includes(of))
  return !isAsked && isKept(step, of) ? NONE : undefined
}

export function droppedRerun({ fact, of, swarmctl }: Mismatch, step: Step): Remedy | undefined {
  const { command, after } = step
  if (command.verb !== 'up' || after.swarmctl.code !== 1 || !hasFlopped(step, after.swarmctl)) return undefined
  if (fact !== 'starts' || swarmctl !== '' || !step.before.swarmctl.services[of]?.exists) return undefined
  const isForced = command.flags.includes('--force-recreate')
  return isForced || (roleOf(step, of) === 'job' && command.names.includes(of) && isKept(step, of)) ? NONE : undefined
}

export function untouchedDependent({ fact, of, swarmctl }: Mismatch, step: Step): Remedy | undefined {
  const { project, command, before } = step
  if (fact !== 'starts' || swarmctl !== '' || !['up', 'run'].includes(command.verb)) return undefined
  const { dependencies = [] } = servicesOf(project, command.files).find(({ name }) => name === of) ?? {}
  const follows = dependencies.some(({ name, restart }) => restart && isReplaced(step, name))
  return follows && isKept(step, of) && before.compose.services[of]!.running > 0 ? NONE : undefined
}

export function unknownDependent({ fact, of }: Mismatch, { project, command, after }: Step): Remedy | undefined {
  const { verb, files, names } = command
  if (verb !== 'restart' || files.length > 0 || names.length === 0 || names.includes(of)) return undefined
  const { dependencies = [] } = servicesOf(project).find(({ name }) => name === of) ?? {}
  const follows = dependencies.some(({ name, restart }) => restart && after.compose.services[name]!.starts.length > 0)
  if (fact === 'volume' || !follows || after.swarmctl.services[of]!.starts.length > 0) return undefined
  return { kind: 'command', side: 'swarmctl', command: { ...command, names: [of] } }
}

export function failedJob({ fact, of, swarmctl }: Mismatch, step: Step): Remedy | undefined {
  if (
    fact !== 'starts' ||
    swarmctl !== '' ||
    !['start', 'run'].includes(step.command.verb) ||
    roleOf(step, of) !== 'flop'
  )
    return undefined
  return isKept(step, of) ? NONE : undefined
}

/** Compose has updated them, so we do that with `up`. Unlike its `up`, its `run` has given them empty anonymous volumes. */
export function changedDependency({ fact, of }: Mismatch, step: Step): Remedy | undefined {
  const { project, command } = step
  const changed = servicesOf(project, command.files).filter(({ name }) => isReplaced(step, name))
  const isOfChanged = changed.some(({ name, volumes }) => name === of || volumes.includes(of))
  if (command.verb !== 'run' || !isOfChanged || (fact !== 'starts' && fact !== 'volume')) return undefined
  const names = changed.map(({ name }) => name)
  if (fact === 'volume' && names.includes(of)) return { kind: 'copy', volume: of }
  return {
    kind: 'command',
    side: 'swarmctl',
    command: { ...command, verb: 'up', flags: ['--detach', '--no-deps'], names },
  }
}

export function keptVolume({ fact, of, swarmctl }: Mismatch, { before, after }: Step): Remedy | undefined {
  if (fact !== 'volume' || before.compose.services[of]?.exists !== false || !after.compose.services[of]?.exists)
    return undefined
  const kept = new Set([...before.swarmctl.volumes[of]!, ...after.compose.volumes[of]!])
  return [...kept].toSorted().join(' ') === swarmctl ? { kind: 'copy', volume: of } : undefined
}

/** Compose reaches no volume that has lost its container, nor one that a container has inherited. */
export function deletedLeftover(
  { fact, of, swarmctl }: Mismatch,
  { project, command, before, after }: Step,
): Remedy | undefined {
  const { verb, flags, names } = command
  if (fact !== 'volume' || swarmctl !== '' || after.compose.services[of]?.exists !== false) return undefined
  const hadContainer = before.compose.services[of]!.exists
  const isMeant = names.length > 0 ? names.includes(of) : isActive(project, command, of)
  const deletes = flags.includes('--volumes') && (verb === 'down' || hadContainer)
  return deletes && isMeant ? { kind: 'copy', volume: of } : undefined
}

export function sharedVolume(
  { fact, of, compose }: Mismatch,
  { project, command, before, after }: Step,
): Remedy | undefined {
  const { verb, files, flags, names } = command
  if (verb !== 'down' || names.length === 0 || !flags.includes('--volumes') || fact !== 'volume') return undefined
  const isOfOther = servicesOf(project, files).some(
    ({ name, volumes }) => !names.includes(name) && volumes.includes(of),
  )
  const isIntact = after.swarmctl.volumes[of]!.join() === before.swarmctl.volumes[of]!.join()
  return compose === '' && isOfOther && isIntact ? { kind: 'restore', volume: of } : undefined
}

/** Compose has started the rest, so we start those too. */
export function missingService(_: Mismatch, { project, command, before, after }: Step): Remedy | undefined {
  const { services } = before.swarmctl
  const isMissing =
    command.names.length > 0
      ? command.names.some((name) => !services[name]!.exists)
      : Object.entries(services).every(([name, { exists }]) => !exists || !isActive(project, command, name))
  const isIdle = Object.values(after.swarmctl.services).every(({ starts }) => starts.length === 0)
  if (command.verb !== 'start' || !isMissing || !isIdle || after.swarmctl.code !== 1) return undefined
  const names = startedOnly(after.compose, after.swarmctl)
  return names.length > 0 ? { kind: 'command', side: 'swarmctl', command: { ...command, names } } : NONE
}

/** Compose has stopped the rest, so we stop those too. */
export function mistypedName({ fact }: Mismatch, { command, before, after }: Step): Remedy | undefined {
  const names = command.names.filter((name) => before.swarmctl.services[name]!.exists)
  const isRefused = command.files.length === 0 && names.length < command.names.length && after.swarmctl.code === 1
  if (command.verb !== 'stop' || !isRefused || (fact !== 'exit code' && fact !== 'state')) return undefined
  return names.length > 0 ? { kind: 'command', side: 'swarmctl', command: { ...command, names } } : NONE
}

export function remainingDependent({ fact, of, compose }: Mismatch, step: Step): Remedy | undefined {
  const { project, command, after } = step
  const { verb, files, names } = command
  if (verb !== 'down' || files.length > 0 || names.length === 0 || names.includes(of)) return undefined
  const { dependencies = [] } = servicesOf(project).find(({ name }) => name === of) ?? {}
  const follows = dependencies.some(({ name }) => !after.compose.services[name]!.exists)
  if (fact !== 'state' || compose !== 'absent' || !follows) return undefined
  return { kind: 'command', side: 'swarmctl', command: { ...command, names: [of] } }
}

export function missingDependency(mismatch: Mismatch, step: Step): Remedy | undefined {
  const { project, command, before } = step
  const isAwaited = ({ required, restart, condition }: Dependency): boolean =>
    (required || command.files.length === 0) && (command.verb === 'start' || restart) && condition !== 'service_started'
  const isMissing = servicesOf(project, command.files.length > 0 ? command.files : FILES).some(({ dependencies }) =>
    dependencies.some((one) => isAwaited(one) && !before.compose.services[one.name]!.exists),
  )
  return isMissing ? afterGivingUp(mismatch, step) : undefined
}

export function forgottenOption(mismatch: Mismatch, step: Step): Remedy | undefined {
  return step.command.files.length === 0 && hasFlopped(step, step.after.compose)
    ? afterGivingUp(mismatch, step)
    : undefined
}

export function endedService({ fact, of }: Mismatch, step: Step): Remedy | undefined {
  const { command, before, after } = step
  const ours = before.swarmctl.services[of]
  const isPlain = command.verb === 'rm' && !command.flags.includes('--stop')
  const hasEnded = ours?.exists && !ours.isStopped && roleOf(step, of) !== 'server'
  if (!isPlain || !hasEnded || after.compose.services[of]?.exists || fact === 'starts') return undefined
  // As in `deletedLeftover`.
  const isLeftOver = command.flags.includes('--volumes') && (after.compose.volumes[of]?.length ?? 0) > 0
  return {
    kind: 'command',
    side: 'swarmctl',
    command: { ...command, flags: [...command.flags, '--stop'], names: [of] },
    ...(isLeftOver && { volume: of }),
  }
}

/** Compose has failed at some point, so it then starts the servers that it has left out. */
function afterGivingUp({ fact, compose }: Mismatch, { command, after }: Step): Remedy | undefined {
  const hasGivenUp =
    ['start', 'restart'].includes(command.verb) && after.compose.code === 1 && after.swarmctl.code === 0
  const isLeftOut =
    fact === 'exit code' || (fact === 'starts' && compose === '') || (fact === 'state' && compose === 'ended')
  if (!hasGivenUp || !isLeftOut) return undefined
  const names = startedOnly(after.swarmctl, after.compose)
  const restart: Command = { verb: 'restart', files: [], profiles: [], flags: ['--no-deps'], names }
  return names.length > 0 ? { kind: 'command', side: 'compose', command: restart } : NONE
}

const hasFlopped = (step: Step, { services }: Facts): boolean =>
  Object.entries(services).some(([name, { starts }]) => roleOf(step, name) === 'flop' && starts.length > 0)

const roleOf = ({ project }: Step, service: string): Role | undefined =>
  servicesOf(project).find(({ name }) => name === service)?.role

/** Compose has the same container as before. A change or `--force-recreate` would have given it another. */
const isKept = ({ before, after }: Step, service: string): boolean =>
  before.compose.services[service]!.exists &&
  before.compose.services[service]!.container === after.compose.services[service]!.container

const isReplaced = (step: Step, service: string): boolean =>
  step.before.compose.services[service]!.exists &&
  step.after.compose.services[service]!.exists &&
  !isKept(step, service)

/** Whether the command would take it without names. */
const isActive = (project: Project, { files, profiles }: Command, service: string): boolean =>
  files.length === 0 ||
  servicesOf(project, files).some(({ name, profile }) => name === service && (!profile || profiles.includes(profile)))

/** The servers that run on one side, and not on the other. */
const startedOnly = (one: Facts, other: Facts): readonly string[] =>
  Object.keys(one.services).filter((name) => one.services[name]!.running > other.services[name]!.running)
