// `swarmctl notify` manages the channels through which the cluster reports its problems.

import { CHANNEL_TYPES } from '../../api/notify/records.ts'
import { stackList } from '../../api/rbac/socket-role.ts'
import {
  type ChannelJson,
  type ChannelSpecJson,
  type MuteJson,
  SEVERITIES,
  type TestJson,
} from '../../api/responses/channel-json.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import type { RequestOptions } from '../docker/daemon-link.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, formatFlag, listType, positiveDurationType, quietFlag, textType } from '../line/flags.ts'
import { readText } from '../line/text-file.ts'
import { printListing, row } from '../output/listing.ts'
import { hiddenLine } from '../prompts.ts'
import { removeEach as forEachNamed } from './shared.ts'

const PATH = '/swarmd/channels'
const DEFAULT_MUTE_SECONDS = 3_600

async function ask(context: Context, method: string, path: string, options?: RequestOptions): Promise<string> {
  const client = await context.client()
  return client.text(method, path, options)
}

const pathOf = (name: string): string => `${PATH}/${encodeURIComponent(name)}`

async function channels(context: Context): Promise<readonly ChannelJson[]> {
  return JSON.parse(await ask(context, 'GET', PATH)) as readonly ChannelJson[]
}

/** Refuses a URL as an operand: the URL is a secret, and an operand goes into the request's path, which the audit log records. */
function refuseAddresses(operands: readonly string[]): void {
  if (!operands.some((operand) => operand.includes('://'))) return
  throw new CliError(
    'the address is a secret, and other users of this machine can read a command line: "swarmctl notify create" takes it from the prompt, stdin or a file, and other commands take the name',
  )
}

function seconds(flags: Flags, name: string): number | undefined {
  const nanos = flags.duration(name)
  if (nanos === 0) throw new CliError(`--${name} must be longer than 0s`)
  return nanos && Math.ceil(nanos / 1e9)
}

async function readAddress(context: Context, file: string): Promise<string> {
  try {
    return file === '-' ? await hiddenLine(context, 'Address (hidden): ') : readText(file)
  } catch (error) {
    throw error instanceof ValueError ? new CliError(error.message) : error
  }
}

async function create(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  refuseAddresses(operands)
  const [name = '', file = '-'] = operands
  const Type = flags.text('type')
  if (!CHANNEL_TYPES.some((known) => known === Type))
    throw new CliError(`--type must be one of ${CHANNEL_TYPES.join(', ')}`)
  const body: ChannelSpecJson = {
    Name: name,
    Type,
    ClusterName: flags.text('cluster-name'),
    Stacks: flags.list('stack').flatMap(stackList),
    Severity: flags.text('severity'),
    PeriodSeconds: seconds(flags, 'period') ?? 0,
    Address: await readAddress(context, file),
  }
  await ask(context, 'POST', `${PATH}/create`, { body })
  context.stdout.write(`${name}\n`)
  for (const stack of new Set(body.Stacks))
    if (!(await hasServices(context, stack)))
      context.stderr.write(`warning: the stack ${stack} has no service; check its name\n`)
  context.stderr.write(`"swarmctl notify test ${name}" tries the channel.\n`)
}

async function hasServices(context: Context, stack: string): Promise<boolean> {
  const filters = JSON.stringify({ label: [`${STACK_LABEL}=${stack}`] })
  const client = await context.client()
  return (await client.json<readonly unknown[]>('GET', '/services', { query: { filters } })).length > 0
}

async function list(context: Context, flags: Flags): Promise<void> {
  const all = await channels(context)
  const nowMs = context.clock.wallMs()
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: '{{.Name}}\t{{.Type}}\t{{.Sends}}\t{{.Open}}\t{{.Muted}}\t{{.Outcome}}',
    headers: { Name: 'NAME', Type: 'TYPE', Sends: 'SENDS', Open: 'OPEN', Muted: 'MUTED', Outcome: 'LAST OUTCOME' },
    rows: all.map((channel) =>
      row('*swarmd.Channel', {
        ID: channel.Spec.Name,
        Name: channel.Spec.Name,
        Type: channel.Spec.Type,
        Sends: sendsText(channel),
        Open: String(channel.Open),
        Muted: channel.MutedUntil ? `for ${timeText(parseTime(channel.MutedUntil) - nowMs)}` : 'no',
        Outcome: outcomeText(channel, nowMs),
      }),
    ),
  })
}

const timeText = (durationMs: number): string => humanDuration(Math.max(0, durationMs)).toLowerCase()

function sendsText({ Spec: { Type, Stacks, Severity, PeriodSeconds } }: ChannelJson): string {
  if (Type === 'heartbeat') return `every ${PeriodSeconds}s`
  return `${Severity === 'critical' ? 'critical' : 'all'} problems${Stacks.length > 0 ? ` of ${Stacks.join(',')}` : ''}`
}

function outcomeText({ Spec, Outcome }: ChannelJson, nowMs: number): string {
  if (!Outcome) return 'nothing sent yet'
  const age = timeText(nowMs - parseTime(Outcome.At))
  if (Outcome.Error) return `failing for ${age}: ${Outcome.Error}`
  return Spec.Type === 'heartbeat' ? `delivering for ${age}` : `delivered ${age} ago`
}

async function test(context: Context, _flags: Flags, [name = '']: readonly string[]): Promise<void> {
  refuseAddresses([name])
  const { Error: error } = JSON.parse(await ask(context, 'POST', `${pathOf(name)}/test`)) as TestJson
  if (error) throw new CliError(`the leader could not deliver to ${name}: ${error}`)
  context.stdout.write(`The receiver of ${name} has accepted the test.\n`)
}

async function mute(context: Context, given: readonly string[], body: MuteJson): Promise<void> {
  refuseAddresses(given)
  const all = given.length > 0 ? [] : await channels(context)
  const names = [...given, ...all.flatMap(({ Spec }) => (Spec.Type === 'heartbeat' ? [] : [Spec.Name]))]
  if (names.length === 0) context.stderr.write('No channel tells of problems.\n')
  await forEachNamed(context, names, (name) => ask(context, 'POST', `${pathOf(name)}/mute`, { body }))
}

async function remove(context: Context, _flags: Flags, names: readonly string[]): Promise<void> {
  refuseAddresses(names)
  await forEachNamed(context, names, (name) => ask(context, 'DELETE', pathOf(name)))
}

export const notifyCommands: readonly Command[] = [
  {
    name: 'create',
    usage: '[OPTIONS] CHANNEL [file|-]',
    summary: 'Create a channel, with its address from a prompt, STDIN or a file',
    examples:
      '  swarmctl notify create --type slack --cluster-name prod ops\n  swarmctl notify create --type heartbeat alive ./ping-address.txt',
    flags: [
      { name: 'cluster-name', type: textType, help: 'What messages call the cluster', shownDefault: 'its ID' },
      { name: 'period', type: positiveDurationType, help: 'Time between two heartbeats', shownDefault: '1m' },
      {
        name: 'severity',
        type: textType,
        help: `Least severity to tell (${SEVERITIES.join('|')})`,
        shownDefault: '"warning"',
        complete: SEVERITIES,
      },
      { name: 'stack', type: listType, help: 'Tell only the problems of these stacks', complete: 'stack' },
      {
        name: 'type',
        type: textType,
        help: `Type of the receiver (${CHANNEL_TYPES.join(', ')})`,
        complete: CHANNEL_TYPES,
      },
    ],
    operands: { min: 1, max: 2 },
    run: create,
  },
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List channels, with the outcome of their last message',
    examples: '  swarmctl notify ls',
    flags: [formatFlag, quietFlag('Only show names')],
    operands: { min: 0, max: 0 },
    run: list,
  },
  {
    name: 'mute',
    usage: '[OPTIONS] [CHANNEL...]',
    summary: 'Mute some or all channels for a time',
    examples: '  swarmctl notify mute --for 2h',
    flags: [{ name: 'for', type: positiveDurationType, help: 'How long to be quiet', shownDefault: '1h' }],
    operands: { min: 0, max: undefined },
    completeOperand: 'channel',
    run: (context, flags, names) => mute(context, names, { Seconds: seconds(flags, 'for') ?? DEFAULT_MUTE_SECONDS }),
  },
  {
    name: 'rm',
    aliases: ['remove'],
    usage: 'CHANNEL [CHANNEL...]',
    summary: 'Remove one or more channels',
    examples: '  swarmctl notify rm ops',
    flags: [],
    operands: { min: 1, max: undefined },
    completeOperand: 'channel',
    run: remove,
  },
  {
    name: 'test',
    usage: 'CHANNEL',
    summary: 'Send a test message from the leader',
    examples: '  swarmctl notify test ops',
    flags: [],
    operands: { min: 1, max: 1 },
    completeOperand: 'channel',
    run: test,
  },
  {
    name: 'unmute',
    usage: '[CHANNEL...]',
    summary: 'Unmute some or all channels',
    examples: '  swarmctl notify unmute',
    flags: [],
    operands: { min: 0, max: undefined },
    completeOperand: 'channel',
    run: (context, _flags, names) => mute(context, names, { Seconds: 0 }),
  },
]
