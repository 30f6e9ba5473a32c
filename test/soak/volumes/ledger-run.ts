// Runs everyday commands, drawn by a seed, against a real database, and checks that it loses no committed row. SEED and ROUNDS are
// environment variables, and COMMANDS is a pattern that selects commands by name.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { errorMessage } from '../../../src/lib/errors.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { LEDGER_COMMANDS, type LedgerCommand, mountSrv } from './ledger-commands.ts'
import { LedgerDatabase, type LedgerSite, type Storage } from './ledger-database.ts'
import type { LedgerProgram } from './ledger-programs.ts'

const STORAGES: readonly Storage[] = ['volume', 'bind', 'folder']
const seed = Number(process.env.SEED ?? 2)
const rounds = Number(process.env.ROUNDS ?? 200)
const commands = LEDGER_COMMANDS.filter(({ name }) => new RegExp(process.env.COMMANDS ?? '').test(name))
const timeout = 900_000 + rounds * 60_000

export async function runLedger(
  t: Pick<Test, 'setTimeout' | 'comment' | 'teardown' | 'test'>,
  program: LedgerProgram,
): Promise<void> {
  const name = LAB_NAME
  const dir = defaultLabDir(name)
  const disks = mkdtempSync(join(tmpdir(), 'swarmctl-ledger-'))
  t.setTimeout(timeout)
  t.comment(`SEED=${seed} ROUNDS=${rounds}`)
  t.teardown(() => Lab.down({ name, dir }).finally(() => rmSync(disks, { recursive: true })))
  const lab = await Lab.up({ name, dir, managers: 1, workers: 2, images: program.images })
  const [n1, n2, client] = lab.hosts as [LabHost, LabHost, LabHost]
  const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === client ? 'outside' : host.role))
  const site = { t, program, cluster, nodes: [n1, n2], client, srv: join(disks, 'srv') } as const
  for (const host of site.nodes) await mountSrv(site, host)

  await t.test('no committed row is lost', { timeout, skip: WITHOUT_COMPOSE }, (t) => play(t, site))
}

/** Draws as from a deck of cards, so that a whole run has nearly every command on every storage. */
function drawn(random: SeededRandom): readonly (readonly [LedgerCommand, Storage])[] {
  const cards = commands.flatMap((command) =>
    (command.only ?? STORAGES).flatMap((storage) =>
      Array.from({ length: command.weight }, () => [command, storage] as const),
    ),
  )
  const deck: typeof cards = []
  return Array.from({ length: rounds }, () => {
    if (deck.length === 0) deck.push(...cards)
    return deck.splice(random.below(deck.length), 1)[0]!
  })
}

async function play(t: Test, site: LedgerSite): Promise<void> {
  const [n1, n2] = site.nodes
  const databases = new Map<Storage, LedgerDatabase>()
  let count = 0
  const create = async (storage: Storage): Promise<void> => {
    const db = new LedgerDatabase(site, storage, ++count)
    databases.set(storage, db)
    // Only a worker can be asked to leave.
    await db.create(storage === 'volume' ? n1 : n2)
  }
  const audit = async (db: LedgerDatabase, after: string): Promise<void> => {
    const { committed, lost } = await db.audit()
    t.same(lost, [], `${db.stack} has its ${committed} rows after ${after}`)
  }
  // A running server may still have rows in its memory that the disk has lost.
  const auditDisk = async (db: LedgerDatabase): Promise<void> => {
    const { host, id } = await db.server()
    await db.user(host).type(`docker kill ${id}`)
    await audit(db, 'a crash')
  }
  for (const storage of STORAGES) await create(storage)
  for (const [round, [{ name, effect, run }, storage]] of drawn(new SeededRandom(seed)).entries()) {
    const db = databases.get(storage)!
    const startMs = performance.now()
    try {
      if (effect === 'damage') await auditDisk(db)
      const server = await db.server()
      await run(db, server)
      if (effect !== 'damage') t.notOk(await db.hasOverlapped(server), 'one server ran at a time')
      if (effect === 'damage') await db.remove().then(() => create(storage))
      else for (const one of effect === 'node' ? databases.values() : [db]) await audit(one, name)
    } catch (error) {
      t.fail(`${name}: ${errorMessage(error)}`)
    }
    t.comment(`${round + 1}: ${name} (${db.stack}), ${Math.round((performance.now() - startMs) / 1000)} s`)
    if (t.passing()) continue
    const report = `exec 2>&1; set +e; swarmctl status; swarmctl stack ps --no-trunc ${db.stack}; swarmctl service logs --since 30s -n 15 ${db.service}`
    return t.comment((await db.user().attempt(report)).stdout)
  }
  for (const db of databases.values()) await auditDisk(db)
}
