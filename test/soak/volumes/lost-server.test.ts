// One of three managers is lost for good, with real PostgreSQL databases. An operator who always runs the first command that a message
// offers gets the newest rows that a copy or a backup has, three managers, and a status without problems.

import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { buildImages } from '../../../lab/images.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { VolumeLab } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'
import { POSTGRES } from './ledger-programs.ts'
import { MessageReader } from './message-reader.ts'

type Save = 'copy' | 'backup'

interface Database {
  /** of its stack */
  readonly name: string
  /** in the order of time; each has one row more than the one before */
  readonly saves: readonly Save[]
  readonly constraints?: readonly string[]
}

interface Loss {
  readonly lab: VolumeLab
  readonly reader: MessageReader
  readonly databases: readonly Database[]
}

const ONLY_COPY: Database = { name: 'wiki', saves: ['copy'] }
const ONLY_BACKUP: Database = { name: 'crm', saves: ['backup'], constraints: ['node.hostname==n3'] }
const COPY_NEWER: Database = { name: 'blog', saves: ['backup', 'copy'] }
const BACKUP_NEWER: Database = { name: 'shop', saves: ['copy', 'backup'] }

const COMMANDS: Readonly<Record<Save, string>> = { copy: 'volume move --from-copy', backup: 'backup restore' }

t.setTimeout(2_400_000)

t.test("the services' alarms lead to the only backup despite a constraint, and to a newer copy", async (t) => {
  const loss = await loseServer(t, [ONLY_BACKUP, COPY_NEWER])
  const { reader, databases } = loss
  for (const { name } of databases) await reader.followStatus(new RegExp(`${name}_db runs 0 of 1`))
  await replaceManager(reader)
  await checkRecovery(t, loss)
})

t.test(
  "beside a new server of the same name, the node's alarm leads to the only copy, and to a newer backup",
  async (t) => {
    const loss = await loseServer(t, [ONLY_COPY, BACKUP_NEWER])
    const { lab, reader, databases } = loss
    // `swarm init` has printed the same command.
    await reader.follow(await lab.swarmctl('swarm join-token worker'))
    await lab.until(
      'two nodes are named n3',
      async () => (await lab.swarmctl('node ls --format {{.Hostname}}')) === 'n1\nn2\nn3\nn3\n',
    )
    for (const _ of databases) await reader.followStatus(/manager n3 is down/)
    await replaceManager(reader)
    await checkRecovery(t, loss)
  },
)

async function replaceManager(reader: MessageReader): Promise<void> {
  for (const heading of [/manager n3 is down/, /node n3 is down/, /two managers/]) await reader.followStatus(heading)
}

/** Runs the databases on n3, saves them, and cuts the power of n3. */
async function loseServer(t: Test, databases: readonly Database[]): Promise<Loss> {
  const cluster = await ownCluster(t)
  const lab = new VolumeLab(cluster)
  const n3 = lab.host('n3')
  const folder = mkdtempSync(join(tmpdir(), 'lost-server-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  await cluster.lab.loadImages(POSTGRES.images)
  await setUpBackups(lab, folder)
  for (const node of ['n1', 'n2']) await lab.swarmctl(`node update --availability pause ${node}`)
  for (const database of databases) await deploy(lab, database, folder)
  for (const { name } of databases) await sql(lab, name, 'create table if not exists saves (name text primary key)')
  for (const node of ['n1', 'n2']) await lab.swarmctl(`node update --availability active ${node}`)

  // One run backs up all databases.
  for (const { name, saves } of databases) if (saves[0] === 'copy') await copy(lab, name)
  for (const { name, saves } of databases) if (saves.includes('backup')) await insert(lab, name, 'backup')
  await lab.swarmctl('backup run')
  for (const { name, saves } of databases) if (saves[1] === 'copy') await copy(lab, name)

  await n3.powerOff()
  const log = (text: string): void => t.comment(text)
  const reader = new MessageReader({ manager: lab.manager, newServer: () => reinstall(n3), log })
  return { lab, reader, databases }
}

async function setUpBackups(lab: VolumeLab, folder: string): Promise<void> {
  const [repository, key] = [join(folder, 'repository'), join(folder, 'key')]
  mkdirSync(repository)
  writeFileSync(key, randomBytes(18).toString('hex'))
  await lab.swarmctl('swarm update --label-add io.swarmctl.backups.schedule=never')
  await lab.swarmctl('backup init', repository, '--password-file', key)
}

async function deploy(lab: VolumeLab, { name, saves, constraints = [] }: Database, folder: string): Promise<void> {
  const { image, environment, directory } = POSTGRES
  const db = {
    image,
    environment,
    volumes: [`data:${directory}`],
    deploy: { labels: { 'io.swarmctl.pull-policy': 'never' }, placement: { constraints } },
  }
  // However slow the machine is, the cluster neither refreshes a copy nor starts on it by itself.
  const labels = {
    'io.swarmctl.copies': saves.includes('copy') ? '1' : '0',
    'io.swarmctl.copy-every': '24h',
    'io.swarmctl.volumes.wait': '24h',
    'io.swarmctl.backup': String(saves.includes('backup')),
  }
  const file = join(folder, `${name}.yml`)
  writeFileSync(file, JSON.stringify({ services: { db }, volumes: { data: { labels } } }))
  await lab.swarmctl('stack deploy --detach --resolve-image never -c', file, name)
}

/** Waits until the database answers. */
async function sql(lab: VolumeLab, name: string, text: string): Promise<string> {
  const psql = `exec ${name}_db.1 -- psql -h 127.0.0.1 -U postgres -Atc`
  const { output } = await lab.until(`${name}: ${text}`, async () => ({ output: await lab.swarmctl(psql, text) }))
  return output.trim()
}

async function insert(lab: VolumeLab, name: string, save: Save): Promise<void> {
  await sql(lab, name, `insert into saves values ('${save}') on conflict do nothing`)
}

async function copy(lab: VolumeLab, name: string): Promise<void> {
  await lab.volume(`${name}_data`, ({ Copies }) => Copies.length > 0)
  await insert(lab, name, 'copy')
  await lab.swarmctl(`volume copy ${name}_data`)
}

/** Starts the host with empty disks, as a new server with the lost one's name and address. */
async function reinstall(host: LabHost): Promise<LabHost> {
  for (const folder of [host.paths.engineData, host.paths.swarmdData]) rmSync(folder, { recursive: true })
  await host.powerOn()
  await host.startEngineWith(await buildImages(undefined, POSTGRES.images))
  await host.startSwarmd()
  return host
}

async function checkRecovery(t: Test, { lab, reader, databases }: Loss): Promise<void> {
  for (const { name, saves } of databases) {
    t.match(
      reader.done.filter((command) => command.includes(`${name}_data`)),
      { length: 1, 0: `swarmctl ${COMMANDS[saves.at(-1)!]} ` },
      `${name} has needed one command of its own`,
    )
    const rows = await sql(lab, name, 'select name from saves order by name')
    t.same(rows.split('\n'), saves.toSorted(), `${name} has the newest rows`)
  }
  await lab.until('three managers are the only nodes', async () => {
    const nodes = await lab.swarmctl('node ls --format', '{{.Status}} {{.ManagerStatus}}')
    return /^(Ready (Leader|Reachable)\n){3}$/.test(nodes)
  })

  for (const { name, saves } of databases)
    if (saves.at(-1) === 'copy') await reader.followStatus(new RegExp(`volume ${name}_data was replaced by its copy`))
  const status = await lab.until('status has no problems', async () => {
    const text = await reader.status()
    if (text.startsWith('No problems. Nodes ready: 3/3, services whole: 2/2')) return text
    throw new Error(text)
  })
  t.comment(status)
  t.notMatch(status, /two managers|backup restore/, 'no hint asks for a further step')
}
