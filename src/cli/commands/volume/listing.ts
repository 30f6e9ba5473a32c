// `swarmctl volume ls` and `swarmctl volume check`.

import type { VolumeCheckJson, VolumeJson } from '../../../api/volumes/json.ts'
import { compareNatural } from '../../../lib/go-text/natural-order.ts'
import { bytesSize, humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { joinLabels, renderListing, row } from '../../output/listing.ts'

const MAX_SLOTS_SHOWN = 3

export async function list(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const volumes = await client.json<VolumeJson[]>('GET', '/swarmd/volumes', {
    query: { refresh: true },
    filters: flags.filters(),
  })
  volumes.sort((a, b) => compareNatural(a.Name, b.Name) || compareNatural(a.Node, b.Node))
  const nowMs = context.clock.wallMs()
  context.stdout.write(
    renderListing({
      format: flags.text('format') || (flags.on('quiet') ? '{{.Node}}/{{.Name}}' : ''),
      quiet: false,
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
    }),
  )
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

export async function check(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const { Nodes, Problems, Pauses = [], Notes = [] } = await client.json<VolumeCheckJson>('GET', '/swarmd/volume-check')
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
  context.stdout.write(renderListing({ format: flags.text('format'), quiet: false, table, headers, rows }))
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
  return renderListing({ format: '', quiet: false, table: '{{.Volume}}\t{{.Expected}}\t{{.Limit}}', headers, rows })
}
