/**
 * Measures what the cluster's encryption costs: the traffic between two containers, beside that of their hosts through the same WireGuard
 * devices, without an overlay.
 */

import { must } from '../../lab/run.ts'
import type { EncryptionJson } from '../../src/api/networks/cluster-encryption.ts'
import { until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { BARE, IPERF_PORT, makePair, NETWORK, named, removePair } from './overlay.ts'
import { gigabits, onHost } from './traffic.ts'

const [OVERLAY, WIREGUARD] = ['encrypted cluster', 'plain WireGuard']
const TARGET = 0.85
const SAMPLE_SECONDS = 2

async function switchTo({ ours }: Bench, value: 'on' | 'off'): Promise<void> {
  const leader = await ours.leader()
  const { code, stderr } = await leader.swarmctl(['swarm', 'update', `--label-add=io.swarmctl.encryption=${value}`])
  if (code !== 0) throw new Error(stderr)
  await until(`encryption is ${value}`, async () => {
    return (await ours.api<EncryptionJson>(leader, 'GET', '/swarmd/encryption')).Stage === value
  })
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { client, server } = await makePair(bench.ours)
  await switchTo(bench, 'on')
  const listed = await must(server.host.execArgv(['ip', '-4', 'address', 'show', 'swc-wg0a']))
  const paths = [
    {
      title: WIREGUARD,
      from: onHost(client.host),
      to: onHost(server.host),
      address: /inet ([\d.]+)/.exec(listed)?.[1] ?? '',
      port: BARE.iperf,
    },
    { title: OVERLAY, from: client.place, to: server.place, address: server.address(NETWORK), port: IPERF_PORT },
  ]
  const taken = [1, 4].map((streams) => ({ streams, values: new Values() }))
  for (const round of rounds(bench, bench.quick ? 2 : 3 * bench.runs))
    for (const { streams, values } of taken)
      for (const { title, from, to, address, port } of round % 2 === 0 ? paths : paths.toReversed())
        values.add(title, await gigabits(from, to, address, { port, streams, seconds: SAMPLE_SECONDS }))
  await switchTo(bench, 'off')
  await removePair(bench.ours)
  return taken.map(({ streams, values }) => {
    const name = `${OVERLAY}, ${streams === 1 ? '1 stream' : `${streams} streams`}`
    return named(values, { name, unit: 'Gbit/s', better: 'higher', target: TARGET }, OVERLAY, WIREGUARD)
  })
}

export const encryption: Measure = { name: 'encryption', minutes: 2, run }
