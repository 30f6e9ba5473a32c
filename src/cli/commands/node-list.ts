// `swarmctl node ls`.

import { spaceLeftText } from '../../api/nodes/disk-pressure.ts'
import type { InfoJson, NodeJson } from '../../api/responses/docker-json.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import type { Command, Context } from '../command.ts'
import { type Flags, filterFlag, formatFlag, quietFlag } from '../line/flags.ts'
import { printListing, row } from '../output/listing.ts'
import { capitalize } from '../output/table.ts'

export const nodeListCommand: Command = {
  name: 'ls',
  aliases: ['list'],
  usage: '[OPTIONS]',
  summary: 'List nodes in the swarm',
  examples: '  swarmctl node ls --filter role=manager\n  swarmctl node ls --format "{{.Hostname}} {{.Status}}"',
  flags: [filterFlag, formatFlag, quietFlag('Only display IDs')],
  operands: { min: 0, max: 0 },
  run: list,
}

async function list(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const quiet = flags.on('quiet')
  const nodes = await client.json<NodeJson[]>('GET', '/nodes', { filters: flags.filters() })
  const info = nodes.length > 0 && !quiet ? await client.json<InfoJson>('GET', '/info') : {}
  // Only swarmd reports `SwarmdVersion`. If no node has one, that column is left out, as in docker's table.
  const haveVersions = nodes.some((node) => node.Description?.SwarmdVersion)
  const havePressure = nodes.some((node) => pressureOf(node) !== '')
  nodes.sort((a, b) => compareNatural(a.Description?.Hostname ?? '', b.Description?.Hostname ?? ''))
  printListing(context, {
    format: flags.text('format') || (quiet ? '' : (context.config.nodesFormat ?? '')),
    quiet,
    table: `{{.ID}} {{if .Self}}*{{else}} {{ end }}\t{{.Hostname}}\t{{.Status}}\t{{.Availability}}\t{{.ManagerStatus}}\t{{.EngineVersion}}${haveVersions ? '\t{{.SwarmdVersion}}' : ''}${havePressure ? '\t{{.DiskPressure}}' : ''}`,
    raw: 'node_id: {{.ID}}\\nhostname: {{.Hostname}}\\nstatus: {{.Status}}\\navailability: {{.Availability}}\\nmanager_status: {{.ManagerStatus}}\\n',
    quietRaw: 'node_id: {{.ID}}',
    headers: {
      ID: 'ID',
      Self: '',
      Hostname: 'HOSTNAME',
      Status: 'STATUS',
      Availability: 'AVAILABILITY',
      ManagerStatus: 'MANAGER STATUS',
      EngineVersion: 'ENGINE VERSION',
      SwarmdVersion: 'SWARMD VERSION',
      DiskPressure: 'DISK PRESSURE',
      TLSStatus: 'TLS STATUS',
    },
    rows: nodes.map((node) => nodeRow(node, info)),
  })
}

function nodeRow(node: NodeJson, info: InfoJson) {
  const reachability = node.ManagerStatus?.Leader ? 'Leader' : (node.ManagerStatus?.Reachability ?? '')
  const fields = {
    ID: node.ID,
    Self: node.ID === info.Swarm?.NodeID,
    Hostname: node.Description?.Hostname ?? '',
    Status: capitalize(node.Status?.State ?? ''),
    Availability: capitalize(node.Spec.Availability ?? ''),
    ManagerStatus: capitalize(reachability),
    TLSStatus: tlsStatus(node, info),
    EngineVersion: node.Description?.Engine?.EngineVersion ?? '',
  }
  // These two values are not in `fields`, so that --format json prints the same fields as docker.
  const own = { SwarmdVersion: node.Description?.SwarmdVersion ?? '', DiskPressure: pressureOf(node) }
  return row('*node.nodeContext', fields, own)
}

/** The text about the node's nearly full disks. It is empty for a node that is not ready, because that node's last report may be old. */
function pressureOf({ Status, Description }: NodeJson): string {
  return Status?.State === 'ready' ? (Description?.DiskPressure ?? []).map(spaceLeftText).join(', ') : ''
}

function tlsStatus(node: NodeJson, info: InfoJson): string {
  const wanted = info.Swarm?.Cluster?.TLSInfo
  const actual = node.Description?.TLSInfo
  if (!wanted?.TrustRoot || !actual?.TrustRoot) return 'Unknown'
  const same =
    wanted.TrustRoot === actual.TrustRoot &&
    wanted.CertIssuerSubject === actual.CertIssuerSubject &&
    wanted.CertIssuerPublicKey === actual.CertIssuerPublicKey
  return same ? 'Ready' : 'Needs Rotation'
}
