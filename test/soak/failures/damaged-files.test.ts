// Each file below the data root of a worker and of the only manager is missing, empty, cut short, has a wrong byte or is older, one at a
// time. The files are found by listing; ONLY=PATTERN chooses among them. Then the files beside a volume, a lost identity,
// and the files that commands write.
// A run takes five files of each node, and one damage for each file (sampler.ts).

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmctlProgram } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import { DamagedNode } from '../../e2e/support/damaged-node.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { DAMAGES, damageFile } from '../../support/file-damage.ts'
import { ownCluster } from '../support/own-lab.ts'
import { sampler } from '../support/sampler.ts'

const ONLY = new RegExp(process.env.ONLY ?? '')
const HOURS_MS = 3 * 3_600_000

const cluster = await ownCluster(t, { workers: 2 })
const [n1, n2] = cluster.lab.hosts as [LabHost, LabHost]
const lab = new VolumeLab(cluster)
t.setTimeout(HOURS_MS)
// on a busy machine, swarmd may start so slowly that its node would be down
await lab.swarmctl('swarm update --dispatcher-heartbeat 60s')

const someOf = sampler(t)
/** LevelDB numbers its files anew at each start, and kept logs have the ids of tasks. */
const kindOf = (name: string): string => name.replace(/[0-9a-z]{25}|\d{6}/, '*')

for (const [role, host] of Object.entries({ worker: n2, manager: n1 })) {
  t.test(`one damaged file changes nothing for the clients of a ${role}`, { timeout: HOURS_MS }, async (t) => {
    const node = new DamagedNode(cluster, host, n1)
    t.teardown(() => node.remove())
    await node.prepare('--opt encrypted ')
    // After a restart, LevelDB has tables too.
    await node.damage('missing', () => false)
    await node.check()
    // The only manager cannot replace its Raft log: test/daemon/raft-files.test.ts has that.
    const kinds = new Set((await node.files()).filter((name) => !name.startsWith('swarm/raft/')).map(kindOf))
    const wanted = [...kinds].filter((one) => ONLY.test(`${role} ${one}`))
    for (const kind of someOf(wanted, 5)) {
      for (const damage of someOf(DAMAGES)) {
        await node.damage(damage, (name) => kindOf(name) === kind)
        await node.check()
        t.pass(`${kind}: ${damage}`)
      }
    }
  })
}

t.test('a damaged stamp or lineage never costs a volume its data', { timeout: HOURS_MS }, async (t) => {
  const node = new DamagedNode(cluster, n2, n1)
  t.teardown(() => node.remove())
  await node.prepare()
  const data = volumeDirectory(n2, 'hurt-data')
  await shell(n2, `echo precious >${data}/rows`)
  // The stamp comes first, because the leader may notice a damaged lineage only later.
  const names = readdirSync(dirname(data))
    .filter((name) => name !== '_data')
    .sort()
    .reverse()
  const older = new Map(names.map((name) => [name, readFileSync(join(dirname(data), name))]))
  for (const name of names.filter((one) => ONLY.test(`volume ${one}`))) {
    for (const damage of someOf(DAMAGES)) {
      const before = await lab.runningOn('hurt-own', n2)
      await lab.swarmctl('volume ls')
      await damageFile(join(dirname(data), name), damage, older.get(name))
      await n2.docker(['kill', before.Status.ContainerStatus!.ContainerID])
      const { Status } = await lab.task('hurt-own', ({ ID, Status: { State, Err } }) => {
        return ID !== before.ID && (State === 'running' || (State === 'pending' && /volume use/.test(Err ?? '')))
      })
      const advice = /`swarmctl (volume use [^`]+)`/.exec(Status.Err ?? '')?.[1]
      if (name === 'swarmd-stamp') t.equal(advice, undefined, 'the lineage knows the stamp')
      if (advice) await lab.swarmctl(advice)
      await lab.task('hurt-own', ({ ID, Status: { State } }) => ID !== before.ID && State === 'running')
      t.equal(await lab.swarmctl('exec hurt-own -- cat /data/rows'), 'precious\n', `${name}: ${damage}: ${Status.Err}`)
    }
  }
})

t.test('a worker without identity and copy touches nothing, and its advice works', { timeout: HOURS_MS }, async (t) => {
  const node = new DamagedNode(cluster, n2, n1)
  t.teardown(() => node.remove())
  await node.prepare()
  await shell(n2, `echo precious >${volumeDirectory(n2, 'hurt-data')}/rows`)
  const { NodeID } = await cluster.swarmState(n2)
  await node.damage('cut short', (name) => name.startsWith('swarm/identity.json'))
  t.match(await cluster.swarmState(n2), { LocalNodeState: 'error', Error: /identity.json.*swarm join-token/ })
  t.match(await n2.swarmctl(['status']), { code: 1, stderr: /identity.json/ })
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 1, stderr: /--force/ })
  t.match(await n2.swarmctl(['swarm', 'join', '--token', 'wrong', n1.address]), { code: 1 })
  t.ok(await node.hasItsContainer())

  const token = (await lab.swarmctl('swarm join-token -q worker')).trim()
  await cluster.swarmctl(n2, 'swarm', 'join', '--token', token, n1.address)
  t.equal(
    (await n2.docker(['ps', '-aq', `--filter=label=com.docker.swarm.node.id=${NodeID}`])).stdout,
    '',
    'no container of the former node is left',
  )
  const directory = join(n2.paths.swarmdData, 'swarm')
  t.ok(readdirSync(directory).some((name) => existsSync(join(directory, name, 'identity.json'))))
  await lab.until('the former node is down', async () => /down/.test(await lab.swarmctl(`node inspect ${NodeID}`)))
  await lab.swarmctl(`node rm --force ${NodeID}`)
  await node.adopt()
  await node.check()
  t.equal(await lab.swarmctl('exec hurt-own -- cat /data/rows'), 'precious\n')
})

t.test('a file that a command has written is whole after a power cut', { timeout: HOURS_MS }, async (t) => {
  const { dir } = n1.paths
  await n2.docker(['run', '--rm', '--volume=hurt-saved:/data', 'busybox', 'touch', '/data/row'])
  await lab.until('the volume is known', async () => /hurt-saved/.test(await lab.swarmctl('volume ls')))
  await shell(
    n1,
    `cd ${dir}; mkdir -p disk after; truncate -s 320M disk.xfs; mkfs.xfs -fq disk.xfs; mount -o loop disk.xfs disk`,
  )
  writeFileSync(join(dir, 'stack.yml'), 'services: { web: { image: busybox } }')
  const swarmctl = `${productNode} ${swarmctlProgram} -H unix://${n1.paths.swarmdSocket}`
  const commands = [
    'volume backup hurt-saved -o',
    'volume backup hurt-saved >',
    'support-bundle -o',
    'stack plan --resolve-image never -c stack.yml hurt --out',
  ]
  for (const [at, command] of commands.entries()) {
    // The copy of the image has only what has reached the disk. A plan ends with 2.
    const cut = 'cp --sparse=always disk.xfs after.xfs; mount -o loop,nouuid after.xfs after'
    const compare = `cmp disk/${at} after/${at} 2>&1 || true; umount after`
    t.equal(
      await shell(n1, `cd ${dir}; (${swarmctl} ${command} disk/${at} || [ $? = 2 ]) >&2; ${cut}; ${compare}`),
      '',
      command,
    )
  }
  await shell(n1, `cd ${dir}; umount disk; rm disk.xfs after.xfs`)
  await n2.docker(['volume', 'rm', 'hurt-saved'])
})
