// `swarmctl network check` tests the connection between each pair of nodes on each overlay network.

import type { NetworkCheckJson, NetworkProbeJson } from '../../api/networks/network-check.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'
import { printListing, row } from '../output/listing.ts'

const MAX_NAMED = 10

/**
 * If a connection fails, the exit code is 1 and the reasons go to stderr, so that stdout has only the rows of the table
 * or template.
 */
export async function check(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const client = await context.client()
  const query = operands[0] === undefined ? {} : { network: operands[0] }
  const answer = await client.json<NetworkCheckJson>('GET', '/swarmd/network-check', { query })
  const probes = [...answer.Probes].sort(
    (a, b) => compareNatural(a.Network, b.Network) || compareNatural(a.From, b.From) || compareNatural(a.To, b.To),
  )
  printListing(context, {
    format: flags.text('format'),
    table: '{{.Network}}\t{{.From}}\t{{.To}}\t{{.Address}}\t{{.State}}\t{{.Loss}}\t{{.RoundTrip}}\t{{.MTU}}',
    headers: {
      NetworkID: 'NETWORK ID',
      Network: 'NETWORK',
      From: 'FROM',
      To: 'TO',
      Address: 'ADDRESS',
      State: 'STATE',
      Loss: 'LOSS',
      RoundTrip: 'ROUND TRIP',
      MTU: 'MTU',
    },
    rows: probes.map((probe) => row('*network.checkContext', fieldsOf(probe))),
  })
  if (answer.Untested.length > 0) context.stderr.write(untestedText(answer.Untested))
  if (answer.Problems.length > 0) throw new CliError(answer.Problems.join('\n'))
}

function untestedText(names: readonly string[]): string {
  return `Not tested, because not ready: ${someOf(names, MAX_NAMED)}. If such a node runs, check that it reaches a manager's control port.\n`
}

function fieldsOf(probe: NetworkProbeJson): Record<string, string> {
  const { Sent, Answered, RoundTripMs, MTU, MTUPasses } = probe
  return {
    NetworkID: probe.NetworkID,
    Network: probe.Network,
    From: probe.From,
    To: probe.To,
    Address: probe.Address,
    State: probe.State,
    Loss: Sent === 0 ? '' : `${Math.round((100 * (Sent - Answered)) / Sent)}%`,
    RoundTrip: Answered === 0 ? '' : `${RoundTripMs} ms`,
    MTU: MTU === 0 || Answered === 0 ? '' : MTUPasses ? String(MTU) : `below ${MTU}`,
  }
}
