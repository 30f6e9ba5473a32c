// `swarmctl volume`: the volumes of all nodes.

import type { VolumeCheckJson, VolumeJson, VolumePruneJson, VolumeUseJson } from '../../../api/volumes/json.ts'
import { compareNatural } from '../../../lib/go-text/natural-order.ts'
import { bytesSize, humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import {
  type Flag,
  type Flags,
  filterFlag,
  formatFlag,
  inspectFormatFlag,
  noWaitFlag,
  quietFlag,
  switchType,
  textType,
  uintType,
} from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { inspect } from '../../output/inspect.ts'
import { joinLabels, printListing, renderListing, row } from '../../output/listing.ts'
import { any, int, string, stringMap, strings, struct } from '../../output/shapes/shape.ts'
import { confirm } from '../../prompts.ts'
import { removeAll } from '../shared.ts'
import { WHICH_BACKUP, WHICH_RESTORE } from '../which-backup.ts'
import { backUp, restore } from './archives.ts'
import { copy, move, volumePath } from './transfers.ts'

const VOLUME_SHAPE = struct('volume.Volume', {
  ID: string,
  Name: string,
  NodeID: string,
  Node: string,
  Labels: stringMap,
  Owner: string,
  State: string,
  Slots: strings,
  UsedAt: string,
  SizeBytes: int,
  CopiesWanted: int,
  Copies: any,
  CopyRequests: strings,
  Move: any,
  Transfer: any,
  Starting: any,
  Recovery: any,
  WrittenAt: string,
  DivergedFrom: strings,
  Problem: any,
})

const PRUNE_QUESTION = `WARNING! This will remove on all nodes:
  - kept data (state "kept" in "${PROGRAM} volume ls") whose changes are all in another volume
  - all copies that no label io.swarmctl.copies asks for
Are you sure you want to continue? [y/N] `

const MAX_SLOTS_SHOWN = 3

export async function list(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const volumes = await client.json<VolumeJson[]>('GET', '/swarmd/volumes', {
    query: { refresh: true },
    filters: flags.filters(),
  })
  volumes.sort((a, b) => compareNatural(a.Name, b.Name) || compareNatural(a.Node, b.Node))
  const nowMs = context.clock.wallMs()
  printListing(context, {
    format: flags.text('format') || (flags.on('quiet') ? '{{.Node}}/{{.Name}}' : ''),
    table: '{{.Name}}\t{{.Node}}\t{{.State}}\t{{.Size}}\t{{.Slots}}\t{{.LastUsed}}\t{{.Copies}}',
    headers: {
      ID: 'ID',
      Name: 'VOLUME NAME',
      Node: 'NODE',
      State: 'STATE',
      Size: 'SIZE',
      Slots: 'USED BY',
      LastUsed: 'LAST USED',
      Copies: 'COPIES',
      Labels: 'LABELS',
    },
    rows: volumes.map((volume) => row('*formatter.volumeContext', fieldsOf(volume, nowMs))),
  })
  for (const { Node, Name, Problem, DivergedFrom } of volumes) {
    const diverged =
      DivergedFrom && `it has diverged from ${DivergedFrom.join(' and ')}: see \`${PROGRAM} volume check\``
    const message = diverged ?? Problem?.Message
    if (message) context.stderr.write(`volume ${Node}/${Name}: ${message}\n`)
  }
}

function fieldsOf(volume: VolumeJson, nowMs: number): Record<string, string> {
  const { ID, Name, Node, State, Move, SizeBytes, Slots, UsedAt, Copies, CopiesWanted } = volume
  const age = (time: string): string => humanDuration(nowMs - parseTime(time)).toLowerCase()
  const more = Slots.length - MAX_SLOTS_SHOWN
  const copies = Copies.map((copy) => `${copy.Node} (${age(copy.TakenAt)} old, pause ${copy.PauseMs}ms)`)
  return {
    ID,
    Name,
    Node,
    State: Move ? `moving to ${Move.Node}` : State,
    Size: SizeBytes < 0 ? 'N/A' : bytesSize(SizeBytes),
    Slots: [...Slots.toSorted(compareNatural).slice(0, MAX_SLOTS_SHOWN), ...(more > 0 ? [`${more} more`] : [])].join(
      ', ',
    ),
    LastUsed: State === 'in use' ? 'now' : UsedAt && `${age(UsedAt)} ago`,
    Copies: [...copies, ...(Copies.length < CopiesWanted ? [`${CopiesWanted - Copies.length} missing`] : [])].join(
      ', ',
    ),
    Labels: joinLabels(volume.Labels),
  }
}

async function check(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const { Nodes, Problems, Pauses, Notes = [] } = await client.json<VolumeCheckJson>('GET', '/swarmd/volume-check')
  const rows = Nodes.toSorted((a, b) => compareNatural(a.Node, b.Node)).map(
    ({ Node, Rsync, Reflinks, FreeBytes, Problem }) =>
      row('*volume.checkContext', {
        Node,
        State: Problem ? 'failed' : 'ok',
        Rsync,
        Method: Problem ? '' : Reflinks ? 'reflink' : 'pause',
        Free: FreeBytes > 0 ? bytesSize(FreeBytes) : '',
      }),
  )
  const table = '{{.Node}}\t{{.State}}\t{{.Rsync}}\t{{.Method}}\t{{.Free}}'
  const headers = { Node: 'NODE', State: 'STATE', Rsync: 'RSYNC', Method: 'COPIES BY', Free: 'FREE' }
  printListing(context, { format: flags.text('format'), table, headers, rows })
  if (Pauses.length > 0 && !flags.text('format')) context.stdout.write(`\n${pauseTable(Pauses)}`)
  for (const note of Notes) context.stderr.write(`${note}\n`)
  if (Problems.length > 0) throw new CliError(Problems.join('\n'))
}

function pauseTable(pauses: NonNullable<VolumeCheckJson['Pauses']>): string {
  const seconds = (ms: number): string => `${Math.ceil(ms / 100) / 10}s`
  const rows = pauses
    .toSorted((a, b) => compareNatural(a.Volume, b.Volume))
    .map(({ Volume, ExpectedMs, MaxMs }) =>
      row('*volume.pauseContext', { Volume, Expected: seconds(Math.max(1, ExpectedMs)), Limit: seconds(MaxMs) }),
    )
  const headers = { Volume: 'VOLUME IN USE', Expected: 'EXPECTED PAUSE', Limit: 'LIMIT' }
  return renderListing({ format: '', table: '{{.Volume}}\t{{.Expected}}\t{{.Limit}}', headers, rows })
}

async function inspectVolumes(context: Context, flags: Flags, refs: readonly string[]): Promise<void> {
  const client = await context.client()
  const fetch = (ref: string): Promise<string> => client.text('GET', volumePath(ref))
  await inspect(context, { refs, format: flags.text('format'), shape: VOLUME_SHAPE, layout: 'daemon', fetch })
}

async function prune(context: Context, flags: Flags): Promise<void> {
  if (!flags.on('force') && !(await confirm(context, PRUNE_QUESTION))) return
  const client = await context.client()
  const { Deleted, Errors, Spared } = await client.json<VolumePruneJson>('POST', '/swarmd/volumes/prune')
  if (Deleted.length > 0) context.stdout.write(`Deleted Volumes:\n${Deleted.join('\n')}\n`)
  if (Spared.length > 0) {
    context.stderr.write(
      `Not deleted, because they may have writes that no other volume has ("${PROGRAM} volume backup" saves them, "${PROGRAM} volume rm --force" deletes them):\n${Spared.join('\n')}\n`,
    )
  }
  if (Errors.length > 0) throw new CliError(Errors.join('\n'))
}

async function use(context: Context, _flags: Flags, [volume = '']: readonly string[]): Promise<void> {
  const client = await context.client()
  const { Used, Replaced, Staying = [] } = await client.json<VolumeUseJson>('POST', `${volumePath(volume)}/use`)
  const kept =
    Replaced.length > 0
      ? ` The data that ${Replaced.join(' and ')} had until now is kept under another name: see \`${PROGRAM} volume ls\`.`
      : ''
  context.stdout.write(context.pasteable(`Tasks now use ${Used.join(' and ')}.${kept}\n`))
  if (Staying.length > 0)
    context.stderr.write(`WARNING: these services cannot follow, and still use the old folder: ${Staying.join(', ')}\n`)
}

async function dismiss(context: Context, _flags: Flags, [volume = '']: readonly string[]): Promise<void> {
  await (await context.client()).text('POST', `${volumePath(volume)}/dismiss`)
  context.stdout.write(`${volume}\n`)
}

const detachFlag: Flag = noWaitFlag('the end')

export const volumeCommands: readonly Command[] = [
  {
    name: 'backup',
    usage: '[OPTIONS] [NODE/]VOLUME',
    summary: 'Export one volume as a tar archive, while its tasks run',
    seeAlso: WHICH_BACKUP,
    examples: `  ${PROGRAM} volume backup shop_data | gzip > shop_data.tar.gz`,
    flags: [
      { name: 'output', short: 'o', type: textType, help: 'Write to a file, instead of STDOUT' },
      {
        name: 'sparse',
        type: switchType,
        help: "Leave the holes of files out of the archive, which BusyBox's tar then cannot unpack",
      },
    ],
    operands: { min: 1, max: 1 },
    run: backUp,
  },
  {
    name: 'check',
    usage: '[OPTIONS]',
    summary: 'Check that all nodes can copy volumes, predict pauses, and list problems of volumes',
    examples: `  ${PROGRAM} volume check`,
    flags: [formatFlag],
    operands: { min: 0, max: 0 },
    run: check,
  },
  {
    name: 'copy',
    usage: '[OPTIONS] [NODE/]VOLUME [NODE]',
    summary: 'Copy a volume to another node now, or refresh its copies',
    examples: `  ${PROGRAM} volume copy shop_data n2`,
    flags: [detachFlag],
    operands: { min: 1, max: 2 },
    run: copy,
  },
  {
    name: 'dismiss',
    usage: '[NODE/]VOLUME',
    summary:
      'End the warning that a copy has taken over or a folder is outdated, or a hint about data that was kept or left behind',
    examples: `  ${PROGRAM} volume dismiss n2/shop_data\n  ${PROGRAM} volume dismiss n1/crm_dir-data\n  ${PROGRAM} volume dismiss n1//srv/shop/data`,
    flags: [],
    operands: { min: 1, max: 1 },
    run: dismiss,
  },
  {
    name: 'inspect',
    usage: '[OPTIONS] [NODE/]VOLUME [VOLUME...]',
    summary: 'Display detailed information on one or more volumes',
    examples: `  ${PROGRAM} volume inspect --format '{{.Node}}' shop_data`,
    flags: [inspectFormatFlag],
    operands: { min: 1, max: undefined },
    run: inspectVolumes,
  },
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List the volumes of all nodes',
    examples: `  ${PROGRAM} volume ls --filter node=n3`,
    flags: [filterFlag, formatFlag, quietFlag('Only display NODE/VOLUME')],
    operands: { min: 0, max: 0 },
    run: list,
  },
  {
    name: 'move',
    usage: '[OPTIONS] [NODE/]VOLUME NODE',
    summary: 'Move a volume or a folder to another node, with the tasks that use it',
    examples: `  # Copy while the service runs, then stop it, copy the rest, and start it on n4
  ${PROGRAM} volume move shop_data n4

  # The same for the folder of a bind mount, with its replica's volumes
  ${PROGRAM} volume move n1//srv/wiki n4

  # The volume's node is lost: start from the copy on n2 without waiting
  ${PROGRAM} volume move --from-copy shop_data n2`,
    flags: [
      detachFlag,
      { name: 'from-copy', type: switchType, help: 'Use the copy that the node has, without the writes since then' },
      { name: 'stop', type: switchType, help: 'Stop the move that is under way' },
    ],
    operands: { min: 1, max: 2 },
    run: move,
  },
  {
    name: 'prune',
    usage: '[OPTIONS]',
    summary: 'Remove kept data and unneeded copies from all nodes',
    examples: `  ${PROGRAM} volume ls --filter state=kept
  ${PROGRAM} volume prune`,
    flags: [{ name: 'force', short: 'f', type: switchType, help: 'Do not prompt for confirmation' }],
    operands: { min: 0, max: 0 },
    run: prune,
  },
  {
    name: 'restore',
    usage: '[OPTIONS] [NODE/]VOLUME',
    summary: 'Replace or create a volume from a tar archive',
    seeAlso: WHICH_RESTORE,
    examples: `  ${PROGRAM} service scale shop_db=0
  ${PROGRAM} volume restore -i shop_data.tar.gz shop_data
  ${PROGRAM} service scale shop_db=1`,
    flags: [
      { name: 'input', short: 'i', type: textType, help: 'Read from a .tar or .tar.gz file, instead of STDIN' },
      {
        name: 'keep-folder',
        type: switchType,
        help: 'Restore the archive even if it has no files, or has in a folder what the volume has at its root',
      },
      {
        name: 'strip-components',
        type: uintType,
        help: 'Restore the contents of the folder that is this many levels down in the archive',
      },
    ],
    operands: { min: 1, max: 1 },
    run: restore,
  },
  {
    name: 'rm',
    aliases: ['remove'],
    usage: '[OPTIONS] [NODE/]VOLUME [VOLUME...]',
    summary: 'Remove one or more volumes with their copies',
    examples: `  ${PROGRAM} volume rm n3/shop_data`,
    flags: [
      {
        name: 'force',
        short: 'f',
        type: switchType,
        help: 'Also if a service keeps its data there, the node is down, or no other volume has its writes',
      },
    ],
    operands: { min: 1, max: undefined },
    run: (context, flags, refs) => removeAll(context, refs, 'swarmd/volumes', { force: flags.on('force') }),
  },
  {
    name: 'use',
    usage: '[NODE/]VOLUME',
    summary: 'Choose which of several versions of a volume its service uses',
    examples: `  ${PROGRAM} volume use n3/shop_data

  # Data in use is replaced only while its service is stopped
  ${PROGRAM} service scale shop_db=0
  ${PROGRAM} volume use n2/shop_data.lost-20260301-120000
  ${PROGRAM} service scale shop_db=1`,
    flags: [],
    operands: { min: 1, max: 1 },
    run: use,
  },
]
