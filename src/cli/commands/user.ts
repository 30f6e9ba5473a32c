// `swarmctl user` manages who may do what. `swarmctl context export` creates a user's certificate.

import { ACTIONS, may, ROLES } from '../../api/rbac/rights.ts'
import { stackList } from '../../api/rbac/socket-role.ts'
import {
  type RightsJson,
  rightsFromJson,
  rightsJson,
  type UserJson,
  type UserSpecJson,
  type WhoamiJson,
} from '../../api/rbac/user-json.ts'
import type { Command, Context } from '../command.ts'
import type { RequestOptions } from '../docker/daemon-link.ts'
import { CliError } from '../line/cli-error.ts'
import {
  type Flag,
  type Flags,
  formatFlag,
  inspectFormatFlag,
  listType,
  quietFlag,
  switchType,
  textType,
} from '../line/flags.ts'
import { inspect } from '../output/inspect.ts'
import { printListing, row } from '../output/listing.ts'
import { bool, int, pointer, string, strings, struct, time } from '../output/shapes/shape.ts'
import { accessText, rightsText, stacksText, warnOfUnreachableManagers } from './rbac-shared.ts'
import { removeEach } from './shared.ts'

const PATH = '/swarmd/users'

const userShape = struct('swarmd.User', {
  Version: struct('swarm.Version', { Index: int }),
  CreatedAt: time,
  UpdatedAt: time,
  Spec: struct('swarmd.UserSpec', { Name: string, Role: string, AllStacks: bool, Stacks: strings, Logs: bool }),
  'Certificate?': pointer(struct('swarmd.UserCertificate', { Until: time, State: string, Addresses: strings })),
})

async function ask(context: Context, method: string, path: string, options?: RequestOptions): Promise<string> {
  const client = await context.client()
  return client.text(method, path, options)
}

const pathOf = (name: string): string => `${PATH}/${encodeURIComponent(name)}`

async function create(context: Context, flags: Flags, [name = '']: readonly string[]): Promise<void> {
  if (!flags.changed('role')) throw new CliError(`--role is required: ${ROLES.join(', ')}`)
  const body = changedSpec({ Name: name, AllStacks: true }, flags)
  await ask(context, 'POST', `${PATH}/create`, { body })
  context.stdout.write(`${name}\n`)
  context.stderr.write(
    `${name} is ${rightsText(asStored(body))}. "swarmctl context export ${name}" makes the certificate.\n`,
  )
}

async function update(context: Context, flags: Flags, [name = '']: readonly string[]): Promise<void> {
  if (flags.names().length === 0) throw new CliError('nothing to change: give --role, --logs or a flag for stacks')
  const { Version, Spec } = JSON.parse(await ask(context, 'GET', pathOf(name))) as UserJson
  const body = changedSpec(Spec, flags)
  await ask(context, 'POST', `${pathOf(name)}/update`, { query: { version: String(Version.Index) }, body })
  context.stdout.write(`${name}\n`)
  context.stderr.write(`${name} is ${rightsText(asStored(body))}.\n`)
  await warnOfUnreachableManagers(context)
}

function changedSpec(spec: UserSpecJson, flags: Flags): UserSpecJson {
  const Role = flags.maybe('role') ?? spec.Role ?? ''
  const Logs = flags.changed('logs') ? flags.on('logs') : (spec.Logs ?? false)
  if (flags.changed('logs') && !Logs && Role !== 'viewer') throw new CliError('only a viewer can be denied logs')
  const stacks = changedStacks(Role === 'admin' ? { ...spec, AllStacks: true, Stacks: [] } : spec, flags)
  return { ...spec, Role, Logs, AllStacks: stacks === 'all', Stacks: stacks === 'all' ? [] : stacks }
}

function changedStacks({ Name, AllStacks, Stacks = [] }: UserSpecJson, flags: Flags): readonly string[] | 'all' {
  const named = (flag: string): readonly string[] => flags.list(flag).flatMap(stackList)
  const namesStacks = flags.changed('stack', 'stack-add', 'stack-rm')
  if (flags.on('all-stacks')) {
    if (namesStacks) throw new CliError('conflicting options: either name stacks or give --all-stacks, not both')
    return 'all'
  }
  if (AllStacks && !flags.changed('stack', 'all-stacks')) {
    if (namesStacks) throw new CliError(`${Name} has all stacks: name those that stay with --stack`)
    return 'all'
  }
  const held = flags.changed('stack') ? named('stack') : Stacks
  const removed = named('stack-rm')
  // A mistyped name in --stack-rm is an error, because otherwise nobody would notice that the user still has the stack.
  const unknown = removed.find((stack) => !held.includes(stack))
  if (unknown !== undefined) throw new CliError(`${Name} does not have the stack ${JSON.stringify(unknown)}`)
  return [...held.filter((stack) => !removed.includes(stack)), ...named('stack-add')]
}

const asStored = (spec: UserSpecJson): RightsJson => rightsJson(rightsFromJson(spec))

async function list(context: Context, flags: Flags): Promise<void> {
  const users = JSON.parse(await ask(context, 'GET', PATH)) as readonly UserJson[]
  const nowMs = context.clock.wallMs()
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: '{{.Name}}\t{{.Role}}\t{{.Stacks}}\t{{.Logs}}\t{{.Access}}',
    headers: { Name: 'NAME', Role: 'ROLE', Stacks: 'STACKS', Logs: 'LOGS', Access: 'ACCESS' },
    rows: users.map(({ Spec, Certificate }) =>
      row('*swarmd.User', {
        ID: Spec.Name,
        Name: Spec.Name,
        Role: Spec.Role,
        Stacks: stacksText(asStored(Spec)),
        Logs: may({ role: Spec.Role, logs: Spec.Logs }, 'logs') ? 'yes' : 'no',
        Access: Certificate ? accessText(Certificate.State, Certificate.Until, nowMs) : 'no certificate',
      }),
    ),
  })
}

async function remove(context: Context, _flags: Flags, names: readonly string[]): Promise<void> {
  await removeEach(context, names, (name) => ask(context, 'DELETE', pathOf(name)))
  await warnOfUnreachableManagers(context)
}

async function whoami(context: Context, flags: Flags): Promise<void> {
  const me = JSON.parse(await ask(context, 'GET', '/swarmd/whoami')) as WhoamiJson
  const { Kind, Name, As = '', Role, Actions, Until = '' } = me
  const fields = { Kind, Name, As, Role, Stacks: stacksText(me), Actions: Actions.join(','), Until }
  const format = flags.text('format')
  if (format !== '') {
    const headers = Object.fromEntries(Object.keys(fields).map((field) => [field, field.toUpperCase()]))
    const table = '{{.Name}}\t{{.Role}}\t{{.Stacks}}'
    printListing(context, { format, table, headers, rows: [row('*swarmd.Caller', fields)] })
    return
  }
  const lines = [
    ['Name', `${Name} (${Kind})${As && `, as ${As}`}`],
    ['Role', Role],
    ['Stacks', fields.Stacks],
    ['May', Actions.map((action) => ACTIONS[action].verb).join('; ')],
    ...(Until === '' ? [] : [['Access', accessText('valid', Until, context.clock.wallMs())]]),
  ]
  context.stdout.write(lines.map(([label, value]) => `${`${label}:`.padEnd(8)} ${value}\n`).join(''))
}

const roleFlag: Flag = { name: 'role', type: textType, help: `Role of the user (${ROLES.join('|')})`, complete: ROLES }
const allStacksFlag: Flag = {
  name: 'all-stacks',
  type: switchType,
  help: 'Give the role in all stacks, also future ones',
}
const logsFlag: Flag = { name: 'logs', type: switchType, help: 'Let a viewer read logs' }

export const userCommands: readonly Command[] = [
  {
    name: 'create',
    usage: '[OPTIONS] USER',
    summary: 'Create a user with a role',
    examples: '  swarmctl user create ci --role deployer --stack shop\n  swarmctl context export ci',
    flags: [
      allStacksFlag,
      logsFlag,
      roleFlag,
      { name: 'stack', type: listType, help: 'Confine the user to these stacks', shownDefault: 'all stacks' },
    ],
    operands: { min: 1, max: 1 },
    run: create,
  },
  {
    name: 'inspect',
    usage: '[OPTIONS] USER [USER...]',
    summary: 'Display detailed information on one or more users',
    examples: "  swarmctl user inspect --format '{{.Spec.Role}}' ci",
    flags: [inspectFormatFlag],
    operands: { min: 1, max: undefined },
    completeOperand: 'user',
    run: (context, flags, refs) =>
      inspect(context, {
        refs,
        format: flags.text('format'),
        shape: userShape,
        layout: 'daemon',
        fetch: (name) => ask(context, 'GET', pathOf(name)),
      }),
  },
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List users',
    examples: '  swarmctl user ls',
    flags: [formatFlag, quietFlag('Only show names')],
    operands: { min: 0, max: 0 },
    run: list,
  },
  {
    name: 'rm',
    aliases: ['remove'],
    usage: 'USER [USER...]',
    summary: 'Remove one or more users, and end their access',
    examples: '  swarmctl user rm ci',
    flags: [],
    operands: { min: 1, max: undefined },
    completeOperand: 'user',
    run: remove,
  },
  {
    name: 'update',
    usage: '[OPTIONS] USER',
    summary: 'Change the rights of a user, at once',
    examples: '  swarmctl user update --stack-add blog ci\n  swarmctl user update --role viewer --logs ci',
    flags: [
      allStacksFlag,
      logsFlag,
      roleFlag,
      { name: 'stack', type: listType, help: 'Replace the stacks of the user' },
      { name: 'stack-add', type: listType, help: 'Add a stack' },
      { name: 'stack-rm', type: listType, help: 'Remove a stack' },
    ],
    operands: { min: 1, max: 1 },
    completeOperand: 'user',
    run: update,
  },
  {
    name: 'whoami',
    usage: '[OPTIONS]',
    summary: 'Show who you are and what you may do',
    examples: '  swarmctl --context prod user whoami',
    flags: [formatFlag],
    operands: { min: 0, max: 0 },
    run: whoami,
  },
]
