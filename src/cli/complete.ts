// Shell completion. The scripts that `swarmctl completion` prints call `swarmctl __complete WORD…`, which prints
// possible completions of the last word. The daemon supplies the names of services, nodes and other objects.

import type { ReleaseJson } from '../api/releases/json.ts'
import type { NetworkJson, SecretJson, ServiceJson } from '../api/responses/docker-json.ts'
import { STACK_LABEL } from '../api/stacks/stack-plan.ts'
import type { Command, Context } from './command.ts'
import { localContexts } from './docker/current-context.ts'
import { nodeNames } from './docker/names.ts'
import { CliError } from './line/cli-error.ts'
import { type Flag, Flags, globalFlags, type LabelChoice, type ObjectKind } from './line/flags.ts'
import { findCommand, groups, topCommands } from './registry.ts'

interface Candidate {
  readonly value: string
  readonly help?: string
}

/**
 * Returns one candidate per line, followed by a tab and its help. The last of `words` is the word to complete; it may
 * be empty.
 * @throws {CliError} if the flags before the command select no valid daemon
 */
export async function complete(words: readonly string[], makeContext: (globals: Flags) => Context): Promise<string> {
  const root = read(words.slice(0, -1), globalFlags, true)
  const context = makeContext(new Flags(root.values))
  const current = words.at(-1) ?? ''
  const candidates = await candidatesFor(root, current, (kind, first) => objectNames(kind, first, context))
  return candidates
    .filter(({ value }) => value.startsWith(current))
    .map(({ value, help }) => (help === undefined ? `${value}\n` : `${value}\t${help.split('\n')[0]}\n`))
    .join('')
}

/** Lists the names of the objects of one kind. `first` is the command's first operand, if the user has typed it. */
type Names = (kind: ObjectKind, first?: string) => Promise<readonly Candidate[]>

async function candidatesFor(root: UnfinishedLine, current: string, names: Names): Promise<readonly Candidate[]> {
  const words = root.operands
  if (words.length === 0) {
    return await flagsOrOperands(root, current, globalFlags, [...groups, ...topCommands].map(entry), names)
  }
  const found = await findCommand(words)
  if (found.kind === 'group' && words.length === 1 && !current.startsWith('-')) return found.commands.map(entry)
  if (found.kind !== 'command') return []
  const { command, path } = found
  if (command.operandChoices) return command.operandChoices.map((value) => ({ value }))
  const line = read(words.slice(path.length), command.flags, command.stopAtOperand ?? false)
  const operands = await operandCandidates(command, line, current, names)
  return await flagsOrOperands(line, current, command.flags, operands, names)
}

const entry = ({ name, summary }: { readonly name: string; readonly summary: string }): Candidate => ({
  value: name,
  help: summary,
})

interface UnfinishedLine {
  readonly values: ReadonlyMap<string, readonly string[]>
  readonly operands: readonly string[]
  /** The flag whose value the user is about to type; undefined if the next word is no value. */
  readonly needsValue: Flag | undefined
}

/**
 * Reads the words before the one to complete. Unlike parse.ts, it accepts mistakes, because the user is still typing.
 */
function read(words: readonly string[], flags: readonly Flag[], stopAtOperand: boolean): UnfinishedLine {
  const values = new Map<string, string[]>()
  for (let i = 0; i < words.length; i++) {
    const word = words[i]!
    if (!word.startsWith('-') || word === '-' || word === '--') {
      if (stopAtOperand) return { values, operands: words.slice(i), needsValue: undefined }
      const rest = read(words.slice(i + 1), flags, false)
      return { ...rest, operands: [word, ...rest.operands] }
    }
    const [name = '', value] = word.split(/=(.*)/s)
    const flag = flags.find((known) => `--${known.name}` === name || `-${known.short}` === name)
    if (!flag || flag.type.isSwitch) continue
    if (value === undefined && i + 1 >= words.length) return { values, operands: [], needsValue: flag }
    values.set(flag.name, [...(values.get(flag.name) ?? []), value ?? words[++i]!])
  }
  return { values, operands: [], needsValue: undefined }
}

async function flagsOrOperands(
  line: UnfinishedLine,
  current: string,
  flags: readonly Flag[],
  operands: readonly Candidate[],
  names: Names,
): Promise<readonly Candidate[]> {
  if (line.needsValue) return await flagValues(line.needsValue, current, names)
  const inline = /^--([^=]+)=/.exec(current)
  if (inline) {
    const flag = flags.find(({ name }) => name === inline[1])
    const values = flag ? await flagValues(flag, current.slice(inline[0].length), names) : []
    return values.map((candidate) => ({ ...candidate, value: `${inline[0]}${candidate.value}` }))
  }
  if (!current.startsWith('-')) return operands
  return [...flags.filter(({ isHidden }) => !isHidden), { name: 'help', help: 'Print usage' }].map(
    ({ name, help }) => ({ value: `--${name}`, help }),
  )
}

async function flagValues({ complete: choice }: Flag, typed: string, names: Names): Promise<readonly Candidate[]> {
  if (choice === undefined) return []
  if (typeof choice === 'string') return await names(choice)
  return 'scope' in choice ? await labelCandidates(choice, typed) : choice.map((value) => ({ value }))
}

/** Offers the label names, and a label's values as soon as only one name matches. */
async function labelCandidates({ scope, withValues }: LabelChoice, typed: string): Promise<readonly Candidate[]> {
  const { fixedPart, settingsIn } = await import('../api/settings/table.ts')
  const fitting = settingsIn(scope)
    .map((setting) => ({ setting, start: fixedPart(setting) + (withValues && !setting.pattern ? '=' : '') }))
    .filter(({ start }) => start.startsWith(typed) || (start.endsWith('=') && typed.startsWith(start)))
  return fitting.flatMap(({ setting: { help, format }, start }) =>
    fitting.length === 1 && start.endsWith('=') && format.examples.length > 0
      ? format.examples.map((value) => ({ value: start + value }))
      : [{ value: start, help }],
  )
}

async function operandCandidates(
  command: Command,
  line: UnfinishedLine,
  current: string,
  names: Names,
): Promise<readonly Candidate[]> {
  if (!command.completeOperand || line.needsValue || current.startsWith('-')) return []
  const { max } = command.operands
  if (max !== undefined && line.operands.length >= max) return []
  const kinds = [command.completeOperand].flat()
  const found = (await Promise.all(kinds.map((kind) => names(kind, line.operands[0])))).flat()
  const fresh = found.filter(({ value }) => !line.operands.includes(value))
  return command.name === 'scale' ? fresh.map(({ value }) => ({ value: `${value}=` })) : fresh
}

/** Returns no names if the daemon cannot be reached, because an error message would disturb the user's prompt. */
async function objectNames(
  kind: ObjectKind,
  first: string | undefined,
  context: Context,
): Promise<readonly Candidate[]> {
  if (kind === 'context') return localContexts(context.config.directory).map(({ name }) => ({ value: name }))
  try {
    const client = await context.client()
    if (kind === 'node') {
      return [...(await nodeNames(client)), 'self'].map((value) => ({ value }))
    }
    if (kind === 'network') {
      const networks = await client.json<NetworkJson[]>('GET', '/networks')
      return networks.map(({ Name }) => ({ value: Name }))
    }
    if (kind === 'release' && first !== undefined) {
      const releases = await client.json<ReleaseJson[]>('GET', `/swarmd/stacks/${encodeURIComponent(first)}/releases`)
      return releases.map((release) => ({ value: String(release.Number), help: release.State }))
    }
    if (kind === 'release' || kind === 'stack') {
      const services = await client.json<ServiceJson[]>('GET', '/services')
      return [...new Set(services.flatMap(({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? []))].map((value) => ({ value }))
    }
    const path = kind === 'user' || kind === 'channel' ? `/swarmd/${kind}s` : `/${kind}s`
    const objects = await client.json<(ServiceJson | SecretJson)[]>('GET', path)
    return objects.map(({ Spec }) => ({ value: Spec.Name ?? '' }))
  } catch (error) {
    if (error instanceof CliError) return []
    throw error
  }
}
