// `status` and `network check` name a full conntrack table. The test fills the tables of a lab host's namespaces, and leaves the
// machine's limit as it is.

import t from 'tap'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ownLab } from '../support/own-lab.ts'

const DEADLINE_MS = 150_000
const FILL = `awk -v n="$(sysctl -n net.netfilter.nf_conntrack_max)" 'BEGIN { for (i = 0; i < 0.96 * n; i++)
  printf "-I -p udp -s 192.0.2.1 -d 198.51.100.1 --sport %d --dport %d -u SEEN_REPLY,ASSURED -t 600\\n", i % 50000 + 1, i / 50000 + 1
}' | conntrack -R -`

const cluster = await Cluster.form(await ownLab(t), 'swarmd', ({ name, role }) => (name === 'n1' ? role : 'outside'))
const host = cluster.lab.hosts[0]!
const isListed = async (): Promise<boolean> => (await host.swarmctl(['status'])).stdout.includes('nf_conntrack_max')

for (const [name, enter] of [
  ['host', []],
  ['data plane', ['nsenter', '--net=/run/netns/swarmctl']],
] as const) {
  t.test(`the table of the ${name} is named until it has room again`, async (t) => {
    t.match(await host.exec([...enter, 'sh', '-c', FILL]), { code: 0 })
    await cluster.waitFor('status names the table', isListed, DEADLINE_MS)
    t.match(await host.swarmctl(['network', 'check']), {
      code: 1,
      stderr: /on n1, the conntrack table .*nf_conntrack_max/,
    })
    await host.exec([...enter, 'conntrack', '-F'])
    t.match(await host.swarmctl(['network', 'check']), { code: 0 })
    await cluster.waitFor('the problem ends', async () => !(await isListed()), DEADLINE_MS)
  })
}
