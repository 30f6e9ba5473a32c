// `swarmctl volume`: the volumes of all nodes.

import type { VolumePruneJson, VolumeUseJson } from '../../../api/volumes/json.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flag } from '../../line/flag.ts'
import {
  type Flags,
  filterFlag,
  formatFlag,
  inspectFormatFlag,
  quietFlag,
  switchType,
  textType,
} from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { inspect } from '../../output/inspect.ts'
import { any, int, string, stringMap, strings, struct } from '../../output/shapes/shape.ts'
import { confirm } from '../confirm.ts'
import { removeAll } from '../shared.ts'
import { backUp, restore } from './archives.ts'
import { check, list } from './listing.ts'
import { copy, move, volumePath } from './transfers.ts'

const VOLUME_SHAPE = struct('volume.Volume', {
  ID: string,
  Name: string,
  NodeID: string,
  Node: string,
  Labels: stringMap,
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
  - kept data (state "kept" in "${PROGRAM} volume ls") whose writes another volume has
  - all copies that no label io.swarmctl.copies asks for
Are you sure you want to continue? [y/N] `

async function inspectVolumes(context: Context, flags: Flags, refs: readonly string[]): Promise<void> {
  const client = await context.client()
  const fetch = (ref: string): Promise<string> => client.text('GET', volumePath(ref))
  await inspect(context, { refs, format: flags.text('format'), shape: VOLUME_SHAPE, layout: 'daemon', fetch })
}

async function prune(context: Context, flags: Flags): Promise<void> {
  if (!flags.on('force') && !(await confirm(context, PRUNE_QUESTION))) return
  const client = await context.client()
  const { Deleted, Errors, Spared = [] } = await client.json<VolumePruneJson>('POST', '/swarmd/volumes/prune')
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
  const { Used, Replaced } = await client.json<VolumeUseJson>('POST', `${volumePath(volume)}/use`)
  const kept = Replaced.length > 0 ? ` The data of ${Replaced.join(' and ')} is kept under another name.` : ''
  context.stdout.write(`Tasks go on with ${Used.join(' and ')}.${kept}\n`)
}

const detachFlag: Flag = {
  name: 'detach',
  short: 'd',
  type: switchType,
  help: 'Exit immediately instead of waiting for the end',
}

export const volumeCommands: readonly Command[] = [
  {
    name: 'backup',
    usage: '[OPTIONS] [NODE/]VOLUME',
    summary: 'Write a volume as a tar archive, while its tasks run',
    examples: `  ${PROGRAM} volume backup shop_data | gzip > shop_data.tar.gz`,
    flags: [{ name: 'output', short: 'o', type: textType, help: 'Write to a file, instead of STDOUT' }],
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
    summary: 'Move a volume to another node, with the tasks that use it',
    examples: `  # Copy while the service runs, then stop it, copy the rest, and start it on n4
  ${PROGRAM} volume move shop_data n4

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
    examples: `  ${PROGRAM} service scale shop_db=0
  ${PROGRAM} volume restore -i shop_data.tar.gz shop_data
  ${PROGRAM} service scale shop_db=1`,
    flags: [{ name: 'input', short: 'i', type: textType, help: 'Read from a .tar or .tar.gz file, instead of STDIN' }],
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
    summary: 'Go on with this data, where volumes have diverged or a kept volume is the better one',
    examples: `  ${PROGRAM} volume use n3/shop_data
  ${PROGRAM} volume use n2/shop_data.lost-20260301-120000`,
    flags: [],
    operands: { min: 1, max: 1 },
    run: use,
  },
]
