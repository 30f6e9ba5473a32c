// The audit log on three real managers: one record for one change, through a follower, across an election and without a quorum.

import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import type { AuditLine } from '../../src/api/cluster/audit.ts'
import { ask } from '../support/api-client.ts'
import { eventually, type Member, threeManagers } from '../support/three-managers.ts'

const {
  members: [m1, m2, m3],
  engine,
} = await threeManagers(t)

const parsed = (text: string): readonly AuditLine[] =>
  text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as AuditLine)
const logOn = async ({ socket }: Member, query = ''): Promise<readonly AuditLine[]> =>
  parsed((await ask(socket, 'GET', `/swarmd/audit?${query}`)).text)
const fileOn = ({ auditFile }: Member): readonly AuditLine[] =>
  parsed(existsSync(auditFile) ? readFileSync(auditFile, 'utf8') : '')
const create = ({ socket }: Member, Name: string) =>
  ask(socket, 'POST', '/secrets/create', { body: { Name, Data: 'YQ==' } })

/** Each manager commits its records in order, so all earlier ones are in the log when this one is. */
async function settle(...members: readonly Member[]): Promise<void> {
  for (const member of members) {
    const name = `mark${member.store.index}${member.raftId}`
    await ask(member.socket, 'POST', `/containers/${name}/kill`)
    await eventually(async () => (await logOn(member, `object=${name}`)).length > 0)
  }
}

t.test(
  'a change through a follower has one record, in the entry of the change, and names the follower’s socket',
  async (t) => {
    t.equal((await create(m2, 'forwarded')).status, 201)
    t.equal((await create(m2, 'forwarded')).status, 409)
    await settle(m1, m2)
    const Index = m1.store.byName('secret', 'forwarded')?.meta.version
    const records = (await logOn(m3)).filter(({ Request }) => Request === 'POST /secrets/create')
    t.match(records, [
      {
        Index,
        User: 'machine:local',
        From: m2.socket,
        Outcome: 'done',
        Objects: [{ Name: 'forwarded', Change: 'create' }],
      },
      { From: m2.socket, Outcome: 'failed', Reason: 'ALREADY_EXISTS' },
    ])
    t.equal(records.length, 2)
  },
)

t.test('a client cannot add records, neither on the leader nor through a follower', async (t) => {
  const body = [{ id: 'forged', user: 'eve', topic: 'deploy', json: '{"User":"eve"}' }]
  for (const { socket } of [m1, m2]) t.equal((await ask(socket, 'POST', '/swarmd/audit', { body })).status, 403)
  t.equal(m1.store.get('audit', 'forged'), undefined)
})

t.test('the leader trims the log to its setting, and the files keep every record', async (t) => {
  const { Version, Spec } = (await ask(m1.socket, 'GET', '/swarm')).json as { Version: { Index: number }; Spec: object }
  const body = { ...Spec, Labels: { 'io.swarmctl.audit.records': '100' } }
  t.equal((await ask(m1.socket, 'POST', `/swarm/update?version=${Version.Index}`, { body })).status, 200)
  await Promise.all(Array.from({ length: 120 }, (_, at) => create(m1, `flood${at}`)))
  await eventually(() => m3.store.count('secret') > 120 && m3.store.count('audit') <= 100)
  t.match(await logOn(m3, 'object=cluster/'), { length: 2 }, 'the read and the change of the setting stay')
  await eventually(() => fileOn(m3).filter(({ Objects }) => Objects[0]?.Name?.startsWith('flood')).length === 120)
})

t.test('a request that is repeated after its leader was lost has one record', async (t) => {
  await settle(m1, m2)
  await m3.readIndex()
  const before = m1.manager.raft.status().lastIndex
  m1.isDeaf = true
  const created = create(m2, 'repeated')
  await eventually(() => [m2, m3].every(({ manager }) => manager.raft.status().lastIndex > before))
  await m1.stop()
  t.equal((await created).status, 201)
  await settle(m2, m3)
  const records = (await logOn(m3)).filter(
    ({ Index = 0, Request }) => Index > before && Request === 'POST /secrets/create',
  )
  t.match(records, [{ Index: m3.store.byName('secret', 'repeated')?.meta.version, Outcome: 'done' }])
  t.equal(records.length, 1)
})

t.test('the files of the managers have the same records, each once', async (t) => {
  const last = (await logOn(m2)).at(-1)?.ID
  const committed = (member: Member): readonly string[] =>
    fileOn(member).flatMap(({ ID, Index }) => (Index ? [ID] : []))
  await eventually(() => [m2, m3].every((member) => committed(member).at(-1) === last))
  t.same(committed(m2), committed(m3))
  t.equal(new Set(committed(m2)).size, committed(m2).length)
})

t.test(
  'without a quorum an admin reaches the engine; the record waits in the file, and is committed later',
  async (t) => {
    engine.answers.set('/containers/repair/exec', { Id: 'e1' })
    m2.isDeaf = m3.isDeaf = true
    await eventually(() => [m2, m3].every(({ manager }) => !manager.isLeader && manager.leader() === undefined))
    t.equal((await ask(m2.socket, 'POST', '/containers/repair/exec', { body: { Cmd: ['sh'] } })).status, 200)
    const waiting = (): AuditLine | undefined => fileOn(m2).find(({ Program }) => Program === 'sh')
    await eventually(() => waiting() !== undefined)
    t.equal(waiting()?.Index, undefined)
    m2.isDeaf = m3.isDeaf = false
    await eventually(() => m3.store.get('audit', waiting()?.ID ?? '') !== undefined)
    t.match(await logOn(m3, 'object=container/repair'), [{ ID: waiting()?.ID, Time: waiting()?.Time, Program: 'sh' }])
  },
)
