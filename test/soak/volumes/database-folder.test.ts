// A real PostgreSQL with its data in a bind mount, while its node is drained, loses its disk, and is removed.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownCluster } from '../support/own-lab.ts'

const DEADLINE_MS = 300_000

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(1_800_000)
await cluster.lab.loadImages('voting-app')
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const root = mkdtempSync(join(projectRoot, '.build/database-folder-'))
t.teardown(() => rmSync(root, { recursive: true }))
const folder = join(root, 'srv/pg')
mkdirSync(join(root, 'srv'))
for (const host of cluster.lab.hosts) {
  mkdirSync(join(root, host.name, 'pg'), { recursive: true })
  await host.exec(['mount', '--bind', join(root, host.name), join(root, 'srv')])
}

const swarmctl = (line: string): Promise<string> => cluster.swarmctl(n1, ...line.split(' '))

/** Waits until the server on the host has run the statement. */
async function sql(host: LabHost, statement: string): Promise<string> {
  const attempt = async (): Promise<string | false> => {
    const id = (await host.docker(['ps', '--quiet', '--filter', 'name=db.1'])).stdout.trim()
    const psql = ['psql', '-h', '127.0.0.1', '-U', 'postgres', '-Atc', statement]
    const { code, stdout } = await host.docker(['exec', id, ...psql])
    return code === 0 && stdout.trim()
  }
  return await waitFor(`the server on ${host.name} answers`, attempt, DEADLINE_MS)
}

async function statusWith(text: string): Promise<string> {
  const look = async (): Promise<string | false> => {
    const said = (await n1.swarmctl(['status'])).stdout.replace(/\s+/g, ' ')
    return said.includes(text) && said
  }
  return await waitFor(`status says "${text}"`, look, DEADLINE_MS)
}

t.test('a drain and an unmounted disk start the server on no outdated copy, but on the chosen one', async (t) => {
  const mount = `type=bind,src=${join(root, 'srv/shop')},dst=/var/lib/postgresql/data`
  const copyTo = (host: LabHost) =>
    n1.exec(['rsync', '-a', '--numeric-ids', join(root, 'n2/shop'), join(root, host.name)])
  mkdirSync(join(root, 'n2/shop'))
  await swarmctl(
    `service create --no-resolve-image --name shop_db --constraint node.hostname==n2 -e POSTGRES_HOST_AUTH_METHOD=trust --mount ${mount} postgres:15-alpine`,
  )
  await sql(n2, 'create table orders as select 7')
  await swarmctl('service update --constraint-rm node.hostname==n2 shop_db')
  await copyTo(n1)
  await sql(n2, 'insert into orders values (8)')
  await n1.swarmctl(['node', 'update', '--availability', 'drain', '--detach=false', 'n2'])
  await n2.exec(['umount', join(root, 'srv')])
  t.match(await statusWith('volume use NODE/'), 'volume move n2/')
  await copyTo(n3)
  await swarmctl(`volume use n3/${join(root, 'srv/shop')}`)
  t.equal(await sql(n3, 'select count(*) from orders'), '2', 'the server has all rows')

  await swarmctl('service rm shop_db')
  const isGone = async (): Promise<boolean> =>
    (await n3.docker(['ps', '--quiet', '--filter', 'name=db.1'])).stdout === ''
  await waitFor('the server has stopped', isGone, DEADLINE_MS)
  await n2.exec(['mount', '--bind', join(root, 'n2'), join(root, 'srv')])
  await swarmctl('node update --availability active n2')
})

t.test('the steps that remove a node lose no row, and the advice leads on', async (t) => {
  const mount = `type=bind,src=${folder},dst=/var/lib/postgresql/data`
  await swarmctl(
    `service create --no-resolve-image --name db --constraint node.hostname==n2 -e POSTGRES_HOST_AUTH_METHOD=trust --mount ${mount} postgres:15-alpine`,
  )
  await sql(n2, 'create table orders as select 7')
  await swarmctl('service update --constraint-rm node.hostname==n2 db')
  const stderr = `directory ${folder}`
  const drain = ['node', 'update', '--availability', 'drain', 'n2']
  t.match(await n1.swarmctl(drain), { code: 0, stdout: /^n2\n$/, stderr }, 'a detached drain warns')
  t.match(await n1.swarmctl([...drain, '--detach=false']), { code: 1, stderr }, 'a drain that waits fails')
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 1, stderr }, 'swarm leave refuses')
  t.match(await statusWith('--availability active n2'), folder)

  await swarmctl('service scale db=0')
  await n1.exec(['cp', '-a', join(root, 'n2/pg'), join(root, 'n3')])
  await swarmctl('service update --constraint-add node.hostname==n3 --replicas 1 db')
  t.equal(await sql(n3, 'select * from orders'), '7', 'the server runs on the copy')
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 0 }, 'its former node may leave')

  await swarmctl('service update --constraint-rm node.hostname==n3 db')
  await cluster.swarmctl(n3, 'swarm', 'leave', '--force')
  await statusWith('if node n3 comes back')
  t.match(await n1.swarmctl(['node', 'rm', 'n3']), { code: 1, stderr }, 'node rm refuses')
  for (const name of ['n2', 'n3']) await swarmctl(`node rm --force ${name}`)
  const said = await statusWith('let its machine join again')
  t.comment(said)
  await swarmctl(/`swarmctl (volume rm [^`]+)`/.exec(said)![1]!)
  t.equal(await sql(n1, "select count(*) from pg_tables where tablename = 'orders'"), '0', 'the data is given up')
})
