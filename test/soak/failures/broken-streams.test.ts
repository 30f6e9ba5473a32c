// A large copy between nodes arrives whole. Then swarmd, the leader, the other node or its engine dies in the middle of a stream: no
// client may end with 0, or get a complete response.
// ONLY=PATTERN chooses among the faults, and a run takes four of them (sampler.ts).

import { existsSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmctlProgram } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import { QUICK } from '../../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'
import { sampler } from '../support/sampler.ts'

const ONLY = new RegExp(process.env.ONLY ?? '')
/** the exit code of a client that hangs until its timeout */
const KILLED = 137
const SOCKET = '/run/swarmd/cluster.sock'

const cluster = await ownCluster(t, { workers: 1 })
const { hosts } = cluster.lab
const worker = cluster.lab.host('n3')
const lab = new VolumeLab(cluster)
t.setTimeout(1_800_000)

const TALK = 'while echo line; do usleep 100000; done'
for (const [name, flags] of Object.entries({ talker: '--mount src=talk,dst=/data', terminal: '--tty' })) {
  const pinned = `--constraint node.hostname==n3 ${flags}`
  await lab.swarmctl(`service create --quiet --name cut-${name} ${QUICK} --init ${pinned} busybox sh -c`, TALK)
}
// Larger than all buffers on the way, so that a reader who waits keeps the sender from finishing.
await shell(worker, `head -c 64M /dev/urandom >${volumeDirectory(worker, 'talk')}/large`)
await lab.volume('talk')
t.teardown(() => cluster.reset('cut-'))

const docker = `docker -H unix://${SOCKET}`
const swarmctl = `${productNode} ${swarmctlProgram} -H unix://${SOCKET}`
const curl = `curl -sN --unix-socket ${SOCKET} http://swarmd`

t.test('a large file is copied out of a container of another node, and into it', { timeout: 600_000 }, async (t) => {
  const [manager, copy] = [cluster.manager(), join(cluster.manager().paths.dir, 'large')]
  await shell(manager, `${docker} cp cut-talker.1:/data/large ${copy}; ${docker} cp ${copy} cut-talker.1:/back`)
  t.equal(await shell(manager, `cmp ${copy} ${volumeDirectory(worker, 'talk')}/large; rm ${copy}`), '')
  t.equal(await lab.swarmctl('exec cut-talker.1 -- cmp /data/large /back'), '')
  t.equal(await lab.swarmctl('node ls --format {{.Status}}'), 'Ready\n'.repeat(hosts.length))
})

interface Streams {
  readonly ofContainer: Readonly<Record<string, string>>
  readonly ofLeader: Readonly<Record<string, string>>
}

const streams = (container: string, task: string, terminalTask: string): Streams => ({
  ofContainer: {
    'docker exec': `${docker} exec ${container} sh -c '${TALK}'`,
    'swarmctl exec': `${swarmctl} exec ${container} -- sh -c '${TALK}'`,
    'docker cp': `${docker} cp ${container}:/data/large -`,
    'docker logs': `${docker} logs -f ${container}`,
  },
  ofLeader: {
    'docker service logs': `${docker} service logs -f ${task}`,
    'swarmctl service logs': `${swarmctl} service logs -f ${task}`,
    "a terminal's log": `${swarmctl} service logs --raw -f ${terminalTask}`,
  },
})

interface Fault {
  readonly cause: (follower: LabHost, leader: LabHost) => Promise<void>
  readonly breaks: (all: Streams, task: string) => Readonly<Record<string, string>>
}

const BACKUP = { 'volume backup': `${swarmctl} volume backup talk` }
const ofWorker = ({ ofContainer, ofLeader }: Streams, task: string) => ({
  ...ofContainer,
  ...ofLeader,
  'logs by HTTP': `${curl}/tasks/${task}/logs?stdout=1\\&follow=1`,
})
const ofManager = (all: Streams, task: string) => ({ ...ofWorker(all, task), ...BACKUP })

const FAULTS: Readonly<Record<string, Fault>> = {
  'the connections to the node break': {
    cause: async ({ address }) => void (await shell(worker, `ss -K dst ${address} dport = 2377`)),
    breaks: ({ ofContainer }) => ({ ...ofContainer, ...BACKUP }),
  },
  "the node's swarmd is killed": { cause: () => worker.killSwarmd(), breaks: ofManager },
  "the node's swarmd stops": { cause: () => worker.stopSwarmd(), breaks: ofManager },
  "the node's engine is killed": { cause: () => worker.killEngine(), breaks: ofWorker },
  'swarmd is killed': { cause: (follower) => follower.killSwarmd(), breaks: ofManager },
  'swarmd is back before a slow client notices': {
    cause: async (follower) => {
      await follower.killSwarmd()
      await follower.startSwarmd()
      await lab.until('swarmd reaches the node', async () => {
        return (await follower.swarmctl(['exec', 'cut-talker', 'true'])).code === 0
      })
    },
    breaks: () => ({
      'docker exec': `${docker} exec cut-talker cat /data/large`,
      'swarmctl exec': `${swarmctl} exec -t cut-talker cat /data/large`,
    }),
  },
  'swarmd stops': { cause: (follower) => follower.stopSwarmd(), breaks: ofManager },
  'the leader is killed': { cause: (_, leader) => leader.killSwarmd(), breaks: ({ ofLeader }) => ofLeader },
  'the own engine is killed': {
    cause: (follower) => follower.killEngine(),
    breaks: () => ({ 'docker events': `docker -H unix://$OWN events --since 1` }),
  },
}

const someOf = sampler(t)
const faults = Object.entries(FAULTS).filter(([one]) => ONLY.test(one))
for (const [name, { cause, breaks }] of someOf(faults, 4)) {
  t.test(name, { timeout: 600_000 }, async (t) => {
    const leader = await cluster.leader()
    const follower = hosts.find((host) => host !== leader && host !== worker)!
    const reached = (service: string) =>
      lab.until(`${service} is reached`, async () => {
        const task = await lab.runningOn(service, worker)
        return (await follower.swarmctl(['exec', task.ID, 'true'])).code === 0 && task
      })
    const [task, terminal] = [await reached('cut-talker'), await reached('cut-terminal')]
    const commands = Object.entries(
      breaks(streams(task.Status.ContainerStatus!.ContainerID, task.ID, terminal.ID), task.ID),
    )
    // The engine locks the container until a copy has ended.
    commands.sort(([a], [b]) => Number(a === 'docker cp') - Number(b === 'docker cp'))
    const mark = (what: string | number): string => join(follower.paths.dir, `stream-${what}`)
    for (const what of ['cut', ...commands.keys()]) rmSync(mark(what), { force: true })
    const ends = []
    // One after the other, because a backup pauses the container.
    for (const [at, [, command]] of commands.entries()) {
      const reader = `head -c 1 >${mark(at)}; until [ -e ${mark('cut')} ]; do sleep 0.1; done; cat >/dev/null`
      const script = `OWN=${follower.paths.swarmdSocket}; ${command} | { ${reader}; }; exit \${PIPESTATUS[0]}`
      ends.push(follower.exec(['bash', '--norc', '-c', script], { timeoutMs: 120_000 }))
      await lab.until(`${command} has begun`, async () => existsSync(mark(at)) && statSync(mark(at)).size > 0)
    }
    await cause(follower, leader)
    await shell(follower, `touch ${mark('cut')}`)
    for (const [at, { code, stderr }] of (await Promise.all(ends)).entries())
      t.ok(code !== 0 && code !== KILLED, `${commands[at]![0]} ends with ${code}: ${stderr.trim()}`)
    for (const host of hosts) await host.boot()
  })
}
