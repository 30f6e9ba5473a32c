// The commands of `swarmctl secret` and `swarmctl config`, which differ only in details.

import { LEVELS } from '../../api/feature-levels.ts'
import type { SecretJson } from '../../api/responses/docker-json.ts'
import { BY_HAND_LABEL, STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { jsonItems } from '../../lib/encoding/json-items.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { readFileStart, readStreamStart } from '../../lib/files/read-file.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import type { GoStruct } from '../../lib/go-text/template/value.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import { featureLevel } from '../docker/feature-level.ts'
import { CliError } from '../line/cli-error.ts'
import {
  type Flags,
  filterFlag,
  formatFlag,
  inspectFormatFlag,
  keyValues,
  labelType,
  prettyFlag,
  quietFlag,
  textType,
} from '../line/flags.ts'
import { goTimeText, inspect, labelLines } from '../output/inspect.ts'
import { joinLabels, type Listing, printListing, row } from '../output/listing.ts'
import type { StructShape } from '../output/shapes/shape.ts'
import { configShape, secretShape } from '../output/shapes/swarm.ts'
import { refuseFormatAfterPretty, removeAll, warnAboutLabels } from './shared.ts'

export interface PayloadKind {
  readonly kind: 'secret' | 'config'
  /**
   * The largest content that Swarm accepts. swarmctl reads and sends up to twice as many bytes, so that a file that is too large is refused
   * by the daemon, with the daemon's error message.
   */
  readonly maxBytes: number
  readonly shape: StructShape
  readonly listing: Pick<Listing, 'table' | 'headers'>
  pretty(object: SecretJson): string
  readonly defaultFormat: (context: Context) => string | undefined
}

const title = (kind: PayloadKind) => (kind.kind === 'secret' ? 'Secret' : 'Config')

async function list(kind: PayloadKind, context: Context, flags: Flags): Promise<void> {
  const objects = await listed(kind, context, flags)
  objects.sort((a, b) => compareNatural(a.Spec.Name ?? '', b.Spec.Name ?? ''))
  const quiet = flags.on('quiet')
  printListing(context, {
    ...kind.listing,
    format: flags.text('format') || (quiet ? '' : (kind.defaultFormat(context) ?? '')),
    quiet,
    rows: objects.map((object) => payloadRow(kind, object, context.clock.wallMs())),
  })
}

/**
 * Lists the secrets or configs. A cluster that ran an earlier version can have a list that is too large for one string. Such a list is read
 * as a stream, so that users can still see what to remove.
 */
async function listed({ kind }: PayloadKind, context: Context, flags: Flags): Promise<SecretJson[]> {
  const client = await context.client()
  const request = ['GET', `/${kind}s`, { filters: flags.filters() }] as const
  try {
    return await client.json<SecretJson[]>(...request)
  } catch (error) {
    if (errorCode(error) !== 'ERR_STRING_TOO_LONG') throw error
  }
  const objects: SecretJson[] = []
  for await (const object of jsonItems(await client.stream(...request)) as AsyncIterable<SecretJson>)
    objects.push({ ...object, Spec: { ...object.Spec, Data: '' } })
  return objects
}

function payloadRow(kind: PayloadKind, object: SecretJson, nowMs: number): GoStruct {
  const age = (time: string | undefined) => `${humanDuration(nowMs - parseTime(time ?? ''))} ago`
  return row(
    `*${kind.kind}.${kind.kind}Context`,
    {
      ID: object.ID,
      Name: object.Spec.Name ?? '',
      ...(kind.kind === 'secret' ? { Driver: object.Spec.Driver?.Name ?? '' } : {}),
      CreatedAt: age(object.CreatedAt),
      UpdatedAt: age(object.UpdatedAt),
      Labels: joinLabels(object.Spec.Labels),
    },
    { Label: (name) => object.Spec.Labels?.[name] ?? '' },
  )
}

async function inspectPayloads(
  kind: PayloadKind,
  context: Context,
  flags: Flags,
  refs: readonly string[],
): Promise<void> {
  const client = await context.client()
  const fetch = (ref: string) => client.text('GET', `/${kind.kind}s/${encodeURIComponent(ref)}`)
  const format = refuseFormatAfterPretty(flags)
  if (format === 'pretty') {
    for (const ref of refs) context.stdout.write(`${kind.pretty(JSON.parse(await fetch(ref)) as SecretJson)}\n`)
    return
  }
  await inspect(context, { refs, format, shape: kind.shape, layout: 'daemon', fetch })
}

/** Reads `file`, or stdin for '-'. @throws {CliError} if the input is empty or cannot be read */
async function readPayload(kind: PayloadKind, context: Context, file: string): Promise<Buffer> {
  const limit = 2 * kind.maxBytes
  const source = file === '-' ? 'STDIN' : file
  const data = file === '-' ? await readStreamStart(context.stdin, limit) : readFile(file, limit)
  if (data.length === 0) throw new CliError(`error reading from ${source}: data is empty`)
  return data
}

function readFile(file: string, limit: number): Buffer {
  try {
    return readFileStart(file, limit)
  } catch (error) {
    const code = errorCode(error)
    const reason =
      code === 'ENOENT'
        ? `open ${file}: no such file or directory`
        : code === 'EACCES'
          ? `open ${file}: permission denied`
          : code === 'EISDIR'
            ? `read ${file}: is a directory`
            : errorMessage(error)
    throw new CliError(`error reading from ${file}: ${reason}`)
  }
}

async function create(kind: PayloadKind, context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [name = '', file] = operands
  const driver = kind.kind === 'secret' ? flags.text('driver') : ''
  const template = flags.text('template-driver')
  if (driver !== '' && file !== undefined) throw new CliError('When using secret driver secret data must be empty')
  if (driver === '' && file === undefined) throw new CliError('secret file is required')
  const data = file === undefined ? undefined : await readOrExplain(kind, context, file)
  const client = await context.client()
  const labels = keyValues(flags.list('label'))
  // With the label of a stack, the object would look like one from that stack's files, which `up` replaces.
  const isMarked = STACK_LABEL in labels && (await featureLevel(client)) >= LEVELS.payloadMarks
  const body = {
    Name: name,
    Labels: { ...labels, ...(isMarked && { [BY_HAND_LABEL]: 'true' }) },
    ...(data ? { Data: data.toString('base64') } : {}),
    ...(driver === '' ? {} : { Driver: { Name: driver } }),
    ...(template === '' ? {} : { Templating: { Name: template } }),
  }
  const { ID } = await client.json<{ ID: string }>('POST', `/${kind.kind}s/create`, { body })
  context.stdout.write(`${ID}\n`)
  await warnAboutLabels(context, kind.kind, flags.list('label'))
}

async function readOrExplain(kind: PayloadKind, context: Context, file: string): Promise<Buffer> {
  try {
    return await readPayload(kind, context, file)
  } catch (error) {
    if (kind.kind === 'secret' || !(error instanceof CliError)) throw error
    throw new CliError(`Error reading content from "${file}": ${error.message}`)
  }
}

function payloadCommands(kind: PayloadKind): readonly Command[] {
  const upper = kind.kind.toUpperCase()
  return [
    {
      name: 'create',
      usage: kind.kind === 'secret' ? '[OPTIONS] SECRET [file|-]' : '[OPTIONS] CONFIG file|-',
      summary:
        kind.kind === 'secret'
          ? 'Create a secret from a file or STDIN as content'
          : 'Create a config from a file or STDIN',
      examples: `  swarmctl ${kind.kind} create my_${kind.kind} ./file\n  printf 'content' | swarmctl ${kind.kind} create my_${kind.kind} -`,
      flags: [
        ...(kind.kind === 'secret'
          ? [{ name: 'driver', short: 'd', type: textType, help: 'Secret driver', since: '1.31' }]
          : []),
        { name: 'label', short: 'l', type: labelType, help: `${title(kind)} labels` },
        { name: 'template-driver', type: textType, help: 'Template driver', since: '1.37', complete: ['golang'] },
      ],
      operands: kind.kind === 'secret' ? { min: 1, max: 2 } : { min: 2, max: 2 },
      run: (context, flags, operands) => create(kind, context, flags, operands),
    },
    {
      name: 'inspect',
      usage: `[OPTIONS] ${upper} [${upper}...]`,
      summary: `Display detailed information on one or more ${kind.kind}s`,
      examples: `  swarmctl ${kind.kind} inspect --pretty app_${kind.kind}`,
      flags: [inspectFormatFlag, prettyFlag],
      operands: { min: 1, max: undefined },
      completeOperand: kind.kind,
      run: (context, flags, operands) => inspectPayloads(kind, context, flags, operands),
    },
    {
      name: 'ls',
      aliases: ['list'],
      usage: '[OPTIONS]',
      summary: `List ${kind.kind}s`,
      examples: `  swarmctl ${kind.kind} ls --filter label=app=shop`,
      flags: [filterFlag, formatFlag, quietFlag('Only display IDs')],
      operands: { min: 0, max: 0 },
      run: (context, flags) => list(kind, context, flags),
    },
    {
      name: 'rm',
      aliases: ['remove'],
      usage: `${upper} [${upper}...]`,
      summary: `Remove one or more ${kind.kind}s`,
      examples: `  swarmctl ${kind.kind} rm app_${kind.kind}`,
      flags: [],
      operands: { min: 1, max: undefined },
      completeOperand: kind.kind,
      run: (context, _flags, operands) => removeAll(context, operands, `${kind.kind}s`),
    },
  ]
}

export const secretCommands = payloadCommands({
  kind: 'secret',
  maxBytes: 500 * 1024,
  shape: secretShape,
  listing: {
    table: '{{.ID}}\t{{.Name}}\t{{.Driver}}\t{{.CreatedAt}}\t{{.UpdatedAt}}',
    headers: { ID: 'ID', Name: 'NAME', Driver: 'DRIVER', CreatedAt: 'CREATED', UpdatedAt: 'UPDATED', Labels: 'LABELS' },
  },
  defaultFormat: (context) => context.config.secretFormat,
  pretty: (secret) =>
    [
      `ID:              ${secret.ID}`,
      `Name:              ${secret.Spec.Name ?? ''}`,
      ...labelLines('Labels:', secret.Spec.Labels),
      `Driver:            ${secret.Spec.Driver?.Name ?? ''}`,
      `Created at:        ${goTimeText(secret.CreatedAt)}`,
      `Updated at:        ${goTimeText(secret.UpdatedAt)}`,
    ].join('\n'),
})

export const configCommands = payloadCommands({
  kind: 'config',
  maxBytes: 1000 * 1024,
  shape: configShape,
  listing: {
    table: '{{.ID}}\t{{.Name}}\t{{.CreatedAt}}\t{{.UpdatedAt}}',
    headers: { ID: 'ID', Name: 'NAME', CreatedAt: 'CREATED', UpdatedAt: 'UPDATED', Labels: 'LABELS' },
  },
  defaultFormat: (context) => context.config.configFormat,
  pretty: (config) =>
    [
      `ID:\t\t\t${config.ID}`,
      `Name:\t\t\t${config.Spec.Name ?? ''}`,
      ...labelLines('Labels:', config.Spec.Labels),
      `Created at:            \t${goTimeText(config.CreatedAt)}`,
      `Updated at:            \t${goTimeText(config.UpdatedAt)}`,
      'Data:',
      Buffer.from(config.Spec.Data ?? '', 'base64').toString(),
    ].join('\n'),
})
