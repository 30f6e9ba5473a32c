// A real PostgreSQL in a folder moves back and forth under writes. At each step of a move, the source, the target or the leader loses its
// power. `CUTS` selects cases by a regular expression, such as `CUTS='target.*installed'`.

import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { callApi } from '../../../lab/engine-api.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { VolumeJson } from '../../../src/api/volumes/json.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownCluster } from '../support/own-lab.ts'
import { HostDisks } from './host-disks.ts'

const DEADLINE_MS = 300_000
const PSQL = 'psql -h 127.0.0.1 -U postgres -qAt'

/** A short cut only interrupts a move. A long one lasts until the node is down, which may end the move. */
const CUTS = [
  ['source', false],
  ['target', false],
  ['leader', false],
  ['source', true],
  ['target', true],
] as const

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(7_200_000)
await cluster.lab.loadImages('voting-app')
const [leader, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const disks = new HostDisks(t)
for (const host of cluster.lab.hosts) await disks.mount(host)
const folder = join(disks.srv, 'pg')
const swarmctl = (line: string): Promise<string> => cluster.swarmctl(leader, ...line.split(' '))
const record = (): Promise<VolumeJson> => cluster.api(leader, 'GET', `/swarmd/volumes/${encodeURIComponent(folder)}`)
const namesOn = (host: LabHost): readonly string[] => readdirSync(disks.of(host))
const arrives = (host: LabHost, path: string): boolean =>
  namesOn(host).some((name) => name.startsWith('.swarmctl-') && existsSync(disks.of(host, join(name, path))))

/** Each becomes true with its step, and stays so long enough to be seen. */
const STEPS: Readonly<Record<string, (source: LabHost, target: LabHost) => boolean | Promise<boolean>>> = {
  'the first copy has begun': (_, target) => arrives(target, 'data/base') || existsSync(disks.of(target, 'pg')),
  'the server is asked to stop': async () => (await record()).Move?.Phase !== 'copying',
  'the server has stopped': (source) => !existsSync(disks.of(source, 'pg/postmaster.pid')),
  'the copy is complete': (_, target) => arrives(target, 'complete') || existsSync(disks.of(target, 'pg')),
  'the copy is installed': (_, target) => existsSync(disks.of(target, 'pg')),
  'the move is recorded': async (_, target) => (await record()).Node === target.name,
  'the old folder is renamed': (source) => !existsSync(disks.of(source, 'pg')),
}

async function serverOn(host: LabHost): Promise<string | undefined> {
  const answer = await callApi(host.paths.engineSocket, { path: '/containers/json' }).catch(() => undefined)
  const running: readonly { Id: string; Names: readonly string[] }[] = JSON.parse(answer?.body ?? '[]')
  return running.find(({ Names }) => Names[0]?.startsWith('/db.1.'))?.Id
}

/** What the server on the host has answered; undefined if there is none, or if it has failed. */
async function sql(host: LabHost, statement: string): Promise<string | undefined> {
  const id = await serverOn(host)
  const { code, stdout = '' } = id
    ? await host.docker(['exec', id, 'sh', '-c', `${PSQL} -c "${statement}"`])
    : { code: 1 }
  return code === 0 ? `${stdout}\n` : undefined
}

/** Writes to whatever server runs on the host, so a second server would get rows too. An id is printed only after its commit. */
async function keepWriting(host: LabHost, acknowledged: string[], signal: AbortSignal): Promise<void> {
  const insert = `echo 'insert into orders values (gen_random_uuid()) returning id \\watch 0.02' | PGAPPNAME=writer ${PSQL}`
  while (!signal.aborted) {
    const id = await serverOn(host)
    const { stdout = '' } = id
      ? await host.docker(['exec', id, 'sh', '-c', insert], { timeoutMs: 3 * DEADLINE_MS })
      : {}
    acknowledged.push(...(stdout.match(/^[0-9a-f-]{36}$/gm) ?? []))
    await setTimeout(300)
  }
}

/** Waits until one node has the folder under its name, nothing of a move is left, and that node's server answers. */
function settled(): Promise<LabHost> {
  const look = async (): Promise<LabHost | false> => {
    const { Node, Move } = await record()
    const [home, other] = Node === n2.name ? [n2, n3] : [n3, n2]
    const isTidy = !namesOn(other).includes('pg') && !arrives(home, '') && !arrives(other, '')
    return !Move && isTidy && (await sql(home, 'select 1')) !== undefined && home
  }
  return waitFor('one server, on the only folder', look, DEADLINE_MS)
}

async function awaitRows(host: LabHost): Promise<void> {
  const count = async (): Promise<number> => Number(await sql(host, 'select count(*) from orders'))
  const before = await waitFor('the server answers', async () => (await count()) + 1 || false, DEADLINE_MS)
  await waitFor('rows arrive', async () => (await count()) > before, DEADLINE_MS)
}

mkdirSync(disks.of(n2, 'pg'))
await swarmctl('node update --availability pause n1')
await swarmctl(
  `service create --no-resolve-image -l io.swarmctl.pull-policy=never --name db --stop-signal SIGINT --restart-delay 1s --update-monitor 1s -e POSTGRES_HOST_AUTH_METHOD=trust --mount type=bind,src=${folder},dst=/var/lib/postgresql/data postgres:15-alpine`,
)
await waitFor('the table', () => sql(n2, 'create table if not exists orders (id uuid)'), DEADLINE_MS)
const acknowledged: string[] = []

for (const [step, isReached] of Object.entries(STEPS)) {
  for (const [role, isLong] of CUTS) {
    const name = `the ${role} loses its power ${isLong ? 'for long ' : ''}when ${step}`
    if (!new RegExp(process.env.CUTS ?? '').test(name)) continue
    t.test(name, { timeout: 4 * DEADLINE_MS }, async (t) => {
      const source = await settled()
      const target = source === n2 ? n3 : n2
      const victim = { source, target, leader }[role]
      const stop = new AbortController()
      t.teardown(() => stop.abort())
      const writing = Promise.all([n2, n3].map((host) => keepWriting(host, acknowledged, stop.signal)))
      await awaitRows(source)
      const path = `/swarmd/volumes/${encodeURIComponent(folder)}/move?node=${target.name}`
      await waitFor('the move begins', () => cluster.api(leader, 'POST', path), DEADLINE_MS)
      const deadlineMs = performance.now() + DEADLINE_MS
      while (!(await isReached(source, target)) && performance.now() < deadlineMs) await setTimeout(2)
      // The lab needs a moment to cut the power, in which the next step would begin.
      await victim.killSwarmd()
      await victim.powerOff()
      t.ok(performance.now() < deadlineMs, 'the move has reached the step')
      const isDown = async (): Promise<boolean> =>
        (await cluster.api<{ Status: { State: string } }>(leader, 'GET', `/nodes/${victim.name}`)).Status.State ===
        'down'
      if (isLong) await waitFor('the node is down', isDown, DEADLINE_MS)
      await victim.powerOn()
      await disks.mount(victim)
      await victim.boot()

      const home = await settled()
      await awaitRows(home)
      stop.abort()
      let hasEnded = false
      void writing.then(() => {
        hasEnded = true
      })
      const end = "select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'writer'"
      await waitFor('the writers end', async () => (await sql(home, end)) !== undefined && hasEnded, DEADLINE_MS)
      const rows = new Set(
        (await waitFor('the rows', () => sql(home, 'select id from orders'), DEADLINE_MS)).split('\n'),
      )
      const lost = acknowledged.filter((id) => !rows.has(id))
      t.ok(acknowledged.length > 0)
      t.same(lost, [], `the ${home === target ? 'target' : 'source'} has all ${acknowledged.length} acknowledged rows`)
      const kept = namesOn(source).filter((one) => one.startsWith('pg.moved-'))
      t.equal(kept.length, Number(home === target), 'the source keeps the old folder')
      for (const one of kept) rmSync(disks.of(source, one), { recursive: true })
    })
  }
}
