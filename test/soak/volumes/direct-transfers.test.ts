// Volumes and images go from node to node, and through the leader where they cannot. n1 leads, n2 is a manager and n3 a worker.

import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { VolumeCheckJson } from '../../../src/api/volumes/json.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { bytesInto, shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const DATA_BYTES = 16 * 2 ** 20
const LONG = { timeout: 300_000 }

const cluster = await ownCluster(t, { workers: 1 })
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
let [names, port] = [0, 7946]

t.afterEach(async () => {
  for (const host of [n2, n3]) await shell(host, 'nft add table inet wall; nft delete table inet wall')
  // The leader remembers failures for one port.
  await usePort(String(++port))
})

const usePort = (value: string): Promise<string> =>
  lab.swarmctl(`swarm update --label-add io.swarmctl.transfer-port=${value}`)

function wall(host: LabHost, rule: string): Promise<string> {
  const chain = `chain in { type filter hook input priority 0; ${rule}; }`
  return shell(host, `nft 'table inet wall { ${chain}; }'`)
}

/** Drops what n2 sends to n3, once half of the data has passed. */
const cutInTheMiddle = (): Promise<string> =>
  wall(n3, `ip saddr ${n2.address} meta l4proto tcp quota over ${DATA_BYTES / 2} bytes drop`)

const check = (): Promise<VolumeCheckJson> => cluster.api(n1, 'GET', '/swarmd/volume-check')

async function notes(): Promise<string> {
  const { Notes = [] } = await check()
  return Notes.filter((note) => note.includes('through the leader')).join()
}

function wayOf(leaderBytes: number): string {
  if (leaderBytes >= DATA_BYTES) return 'through the leader'
  return leaderBytes < DATA_BYTES / 16 ? 'direct' : `${leaderBytes} bytes through the leader`
}

/** Moves a new volume from n2 to n3. @throws if its data differs there */
async function move(): Promise<string> {
  const name = `data${++names}`
  await n2.docker(['volume', 'create', name])
  const sum = await shell(n2, `head -c ${DATA_BYTES} /dev/urandom | tee ${volumeDirectory(n2, name)}/file | sha256sum`)
  await lab.swarmctl('volume ls')
  const leaderBytes = await bytesInto(n1, () => lab.swarmctl(`volume move ${name} n3`))
  if ((await shell(n3, `sha256sum < ${volumeDirectory(n3, name)}/file`)) !== sum) throw new Error('the data differs')
  return wayOf(leaderBytes)
}

async function newImage(): Promise<string> {
  const name = `image${++names}`
  const fill = `head -c ${DATA_BYTES} /dev/urandom >/file`
  await mustDocker(n2, ['run', '--name', name, '--network', 'none', 'busybox', 'sh', '-c', fill])
  await mustDocker(n2, ['commit', name, `${name}:1`])
  await mustDocker(n2, ['rm', name])
  return name
}

/** Starts a task on n3 whose image only n2 has. */
async function fetchImage(): Promise<string> {
  const name = await newImage()
  const flags = '--no-resolve-image --init --label io.swarmctl.pull-policy=never --constraint node.hostname==n3'
  const leaderBytes = await bytesInto(n1, async () => {
    await lab.swarmctl(`service create -d --name ${name} ${flags} ${name}:1 sleep 1000`)
    await lab.runningOn(name, n3)
  })
  await lab.swarmctl(`service rm ${name}`)
  return wayOf(leaderBytes)
}

t.test('the leader carries neither volumes nor images, and no node listens afterwards', LONG, async (t) => {
  t.equal(await cluster.leader(), n1)
  t.equal(await move(), 'direct')
  t.equal(await fetchImage(), 'direct')
  const name = await newImage()
  t.equal(wayOf(await bytesInto(n1, () => cluster.swarmctl(n2, 'image', 'push', '--node=n3', `${name}:1`))), 'direct')
  t.equal((await n3.docker(['image', 'inspect', `${name}:1`])).code, 0)
  t.equal(await notes(), '')
  for (const host of [n2, n3])
    t.equal(await shell(host, `ss -Htn state listening state established sport = :${port}`), '')
})

t.test('one open port is enough', LONG, async (t) => {
  for (const host of [n2, n3]) {
    await wall(host, `tcp dport ${port} drop`)
    t.equal(await move(), 'direct', `closed on ${host.name}`)
    await shell(host, 'nft delete table inet wall')
  }
})

t.test('dropped ports are tried once', LONG, async (t) => {
  for (const host of [n2, n3]) await wall(host, `tcp dport ${port} counter drop`)
  const dropped = (): Promise<string> => shell(n3, 'nft list table inet wall | grep -o "packets [0-9]*"')
  t.equal(await move(), 'through the leader')
  t.match(await notes(), new RegExp(`between n2 and n3 passed through the leader: on n2, .*:${port} does not answer`))
  const before = await dropped()
  t.not(before, 'packets 0\n')
  t.equal(await move(), 'through the leader')
  t.equal(await fetchImage(), 'through the leader')
  t.equal(await dropped(), before)
})

t.test('a port that another program has is left alone', LONG, async (t) => {
  const take = async (host: LabHost): Promise<void> => {
    await mustDocker(host, ['run', '-d', '--name=taker', '--network=host', 'busybox', 'httpd', '-f', '-p', `${port}`])
    t.teardown(() => host.docker(['rm', '--force', 'taker']))
    await lab.until('the port is taken', async () => (await shell(host, `ss -Hltn sport = :${port}`)) !== '')
  }
  await take(n3)
  t.equal(await move(), 'direct')
  await take(n2)
  t.equal(await move(), 'through the leader')
  t.match(await notes(), `on n2, port ${port} is in use; on n3, port ${port} is in use`)
})

t.test('the direct way can be switched off', LONG, async (t) => {
  await usePort('off')
  t.equal(await move(), 'through the leader')
  t.match(await lab.refusal('swarm update --label-add io.swarmctl.transfer-port=80'), 'off, or a port from 1024')
})

for (const [what, transfer] of Object.entries({ 'a move': move, 'an image': fetchImage })) {
  t.test(`${what} whose path is cut in the middle goes on through the leader`, LONG, async (t) => {
    await cutInTheMiddle()
    t.match(await transfer(), 'through the leader')
    t.match(await notes(), 'the direct connection broke: data has stopped arriving')
  })
}

t.test('a removed node loses its link at once', LONG, async (t) => {
  // A slow link lasts for minutes, whereas the leader closes a cut one within seconds.
  await shell(n2, 'tc qdisc replace dev eth0 root handle 1: htb')
  t.teardown(() => shell(n2, 'tc qdisc delete dev eth0 root'))
  await shell(n2, 'tc class add dev eth0 parent 1: classid 1:1 htb rate 500kbit')
  await shell(n2, `tc filter add dev eth0 parent 1: u32 match ip dst ${n3.address} flowid 1:1`)
  await n2.docker(['volume', 'create', 'secret'])
  await shell(n2, `head -c ${DATA_BYTES} /dev/urandom >${volumeDirectory(n2, 'secret')}/file`)
  await lab.swarmctl('volume ls')
  await lab.swarmctl('volume copy -d secret n3')
  const sends = async (): Promise<boolean> =>
    (await shell(n2, `ss -Htnp "( sport = :${port} or dport = :${port} )"`)).includes('users:')
  const copied = await lab.volume('secret', ({ Transfer }) => Transfer)
  t.equal(copied.Transfer?.Detour, '')
  t.ok(await sends())
  await lab.swarmctl('node rm --force n3')
  await cluster.waitFor('n2 has closed the link', async () => !(await sends()), 5_000, n1)
  await cluster.swarmctl(n3, 'swarm', 'leave', '--force')
  const token = (await lab.swarmctl('swarm join-token -q worker')).trim()
  await cluster.swarmctl(n3, 'swarm', 'join', '--token', token, n1.address)
})
