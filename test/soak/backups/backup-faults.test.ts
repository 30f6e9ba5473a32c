// Backups to a real S3 server while the node that works, the leader and the store are each killed at each step of a run. The hosts reach
// restic and rsync through a script that can hold them, so that a kill meets its step on a machine of any speed.
// A run takes one of the three victims (sampler.ts).

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { swarmctlProgram } from '../../../lab/lab-host.ts'
import type { RunsJson } from '../../../src/api/backups/json.ts'
import { tagsOf } from '../../../src/api/backups/snapshot-tags.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { startS3Store, WITHOUT_S3 } from '../../support/backup-stores.ts'
import { ownLab } from '../support/own-lab.ts'
import { sampler } from '../support/sampler.ts'

if (WITHOUT_S3) {
  t.plan(0, WITHOUT_S3)
  process.exit()
}

/** For each step, a pattern for the command line of its program. */
const STEPS = {
  list: '^restic snapshots',
  pause: '^rsync while paused',
  upload: '^restic backup .*kind=volume',
  image: '^restic backup .*kind=image',
  state: '^restic backup .*kind=state',
  prune: '^restic forget',
  check: '^restic check',
}
/** A run skips these steps if an earlier one has done them. */
const OCCASIONAL_STEPS = ['image', 'prune', 'check']
const DAY_MS = 86_400_000

const hosts = await ownLab(t)
const [n1, n2] = hosts.hosts as [LabHost, LabHost, LabHost]
const folder = join(n1.paths.dir, 'backup-faults')
const at = (name: string): string => join(folder, name)
mkdirSync(at('bin'), { recursive: true })
// An upload is slowed instead of held, so that restic has its lock and has written data when the kill comes.
const SCRIPT = `#!/bin/sh
PATH='${process.env.PATH}' name=\${0##*/} gate=$(cat ${at('gate')})
line="$name $*"
[ $name = rsync ] && [ "$(docker -H unix://${n2.paths.engineSocket} ps -q -f status=paused)" ] && line='rsync while paused'
if [ "$gate" ] && echo "$line" | grep -q "$gate"; then
  if [ "$gate" = '${STEPS.upload}' ]; then
    (sleep 2; echo "$(hostname) $gate" >>${at('reached')}) >&- 2>&- &
    exec restic --limit-upload=100 "$@"
  fi
  echo "$(hostname) $gate" >>${at('reached')}
  while [ "$(cat ${at('gate')})" = "$gate" ]; do sleep 0.1; done
fi
exec $name "$@"
`
for (const name of ['restic', 'rsync']) writeFileSync(at(`bin/${name}`), SCRIPT, { mode: 0o755 })
holdAt('')
for (const host of hosts.hosts) await host.restartSwarmd({ env: { PATH: `${at('bin')}:${process.env.PATH}` } })
const [cluster, store] = await Promise.all([Cluster.form(hosts), startS3Store(hosts, at('s3'))])
t.teardown(async () => {
  holdAt('')
  await store.kill()
})
const lab = new VolumeLab(cluster)

function holdAt(pattern: string): void {
  writeFileSync(at('reached'), '')
  writeFileSync(at('next-gate'), pattern)
  renameSync(at('next-gate'), at('gate'))
}

/** SeaweedFS's master holds an election of 15 s if it finds its old log. Without it, it learns the same from its volume server. */
async function restartStore(): Promise<void> {
  rmSync(at('s3/data/m9333'), { recursive: true })
  await store.start()
}

const isPaused = async (): Promise<boolean> => (await n2.docker(['ps', '-q', '--filter=status=paused'])).stdout !== ''
const inVolume = (script: string): Promise<string> => shell(n2, `cd ${volumeDirectory(n2, 'rows')}; ${script}`)

/** Returns the host whose program is held. A run that has failed before that step, or passed it before it was held, is followed by another. */
function reached(step: string, pattern: string): Promise<LabHost> {
  return lab.until(`a run reaches the step ${step}`, async () => {
    // A program that has read the previous gate may report itself after the gate has changed.
    const lines = readFileSync(at('reached'), 'utf8').split('\n')
    const name = lines.find((line) => line.endsWith(` ${pattern}`))?.split(' ')[0]
    if (name) return lab.host(name)
    const { Run, RequestedID } = await cluster.api<RunsJson>(n1, 'GET', '/swarmd/backups/runs')
    if (RequestedID || Run?.EndedAt === '') return false
    if (OCCASIONAL_STEPS.includes(step)) await forgetResults()
    await lab.swarmctl('backup run --detach')
    return false
  })
}

/** Writes an unused snapshot of an earlier run, so that the next run has something to prune. */
async function plantOld(number: number, ageDays: number): Promise<void> {
  const clusterId = (await cluster.api<{ readonly ID: string }>(n1, 'GET', '/swarm')).ID
  const origin = { clusterId, writer: clusterId, runId: `old${number}`, number }
  const tags = tagsOf(origin, { kind: 'image', name: 'old', imageId: 'old' }).map((tag) => `--tag=${tag}`)
  const time = new Date(Date.now() - ageDays * DAY_MS).toISOString().slice(0, 19).replace('T', ' ')
  const { code, stderr } = await store.restic('backup', `--time=${time}`, ...tags, at('bin'))
  if (code !== 0) throw new Error(stderr)
}

/** The next run then stores the image, prunes and checks the repository again. */
async function forgetResults(): Promise<void> {
  await lab.swarmctl('backup off')
  await Promise.all([lab.swarmctl('backup init', ...store.args), plantOld(1, 10)])
}

const mount = 'src=rows,dst=/data,volume-label=io.swarmctl.copy-max-pause=1h'
await lab.swarmctl(
  `service create --quiet --name rows --no-resolve-image --label io.swarmctl.pull-policy=never --update-monitor 1ms --init --constraint node.hostname==n2 --mount ${mount} busybox sh -c`,
  'while :; do echo row >>/data/rows; usleep 100000; done',
)
await lab.runningOn('rows', n2)

t.test('init changes nothing with wrong credentials, and a run goes on after Ctrl-C', async (t) => {
  t.setTimeout(600_000)
  t.match(await lab.swarmctl('backup init', ...store.args), 'Created the repository')
  writeFileSync(at('wrong'), 'AWS_ACCESS_KEY_ID=lab-access\nAWS_SECRET_ACCESS_KEY=wrong\n')
  t.match(await lab.refusal(`backup init ${store.args.join(' ')} --env-file ${at('wrong')}`), /refuses/)
  await plantOld(2, 5)
  holdAt(STEPS.state)
  const client = spawn(process.execPath, [swarmctlProgram, 'backup', 'run'], { env: n1.clientEnv('swarmd') })
  await once(client.stdout, 'data')
  client.kill('SIGINT')
  t.same(await once(client, 'close'), [130, null])
  holdAt('')
  await lab.until('the runs have succeeded', async () => {
    const { Run, RequestedID } = await cluster.api<RunsJson>(n1, 'GET', '/swarmd/backups/runs')
    return !RequestedID && Run?.EndedAt && !Run.Failed
  })
})

const someOf = sampler(t)
for (const victim of someOf(['node', 'leader', 'store'] as const)) {
  t.test(`the ${victim} is killed at each step: nothing stays paused, and the next run succeeds`, async (t) => {
    t.setTimeout(1_200_000)
    await forgetResults()
    const checksum = await inVolume('head -c 400K /dev/urandom >fresh; cksum <fresh')
    const steps = Object.entries(STEPS)
    holdAt(STEPS.list)
    for (const [index, [step, pattern]] of steps.entries()) {
      const working = await reached(step, pattern)
      if (step === 'pause') t.equal(working.name, n2.name, "the volume's node holds the pause")
      const host = victim === 'store' ? undefined : victim === 'node' ? working : await cluster.leader()
      await (host ? host.killSwarmd() : store.kill())
      // The local copy is still held here, so only the loss itself can end the pause.
      if (host) await lab.until('the container runs', async () => !(await isPaused()))
      holdAt(steps[index + 1]?.[1] ?? '')
      await lab.until('the container runs', async () => !(await isPaused()))
      await (host ? host.startSwarmd() : restartStore())
      t.pass(`${step} on ${working.name}: ${host?.name ?? 'the store'} was killed`)
    }
    await cluster.leader()
    const said = await lab.swarmctl('backup run')
    t.match(said, /The backup is complete\.\n$/)
    const [, id = ''] = /n2\/rows: snapshot (\w+)/.exec(said) ?? []
    t.equal((await store.restic('restore', id, '--target', at(victim))).code, 0)
    t.equal(await shell(n1, `cksum <${at(victim)}/data/fresh`), checksum)
    const written = await inVolume('wc -l <rows')
    await lab.until('the service writes', async () => (await inVolume('wc -l <rows')) !== written)
  })
}

t.test('the repository is whole', async (t) => {
  t.setTimeout(600_000)
  t.match(await store.restic('check', '--no-lock', '--read-data'), { code: 0 })
})
