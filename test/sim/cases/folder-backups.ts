// Runs a backup in a folder case, and compares its snapshots with what the replicas had written when it began.

import { parseSnapshot } from '../../../src/api/backups/snapshot-tags.ts'
import { repositoryOf } from '../../../src/manager/backups/repository.ts'
import { requestRun, runsJson } from '../../../src/manager/control/backups/runs.ts'
import { setRepository } from '../../../src/manager/control/backups/set-repository.ts'
import { updateTo } from '../../../src/manager/store/types.ts'
import { ACCESS, keysFor } from '../data/backup-operator.ts'
import { has } from './folder-ledger.ts'
import { wantedData } from './folder-waits.ts'
import type { FolderWorld } from './folder-world.ts'

const RUN_MS = 900_000
const REPOSITORY = { Access: { ...ACCESS, password: 'secret' }, Keys: keysFor('secret') }

export async function checkBackup(world: FolderWorld): Promise<void> {
  const { cluster, clock, members } = world
  const { store, repository } = cluster
  if (members.some(({ isOn }) => !isOn)) return
  await world.settle()
  if (!repositoryOf(store)) await world.command('backup init', () => init(world))
  const due = wantedData(world)
  let id = ''
  await world.command('backup run', async () => (id = await requestRun(cluster.request())))
  const hasEnded = (): boolean => repositoryOf(store)?.run?.id === id && repositoryOf(store)?.run?.endedAt !== ''
  await clock.until(hasEnded, RUN_MS, 'the end of the backup')
  const run = runsJson(store).Run!
  world.trace(`the backup: ${JSON.stringify(run.Volumes)}`)
  if (run.Failed) {
    const isSound =
      members.length === cluster.nodes.length &&
      members.every(({ folders }) => folders.at(world.source) && !folders.lacksDisk)
    if (isSound) world.breach('backup-is-whole', `the backup fails: ${run.Error ?? JSON.stringify(run.Volumes)}`)
    return
  }
  const stored = [...repository.snapshots.values()].filter((one) => parseSnapshot(one)?.runId === id)
  const ends = new Map<string, string | undefined>()
  for (const { last, service, slot } of due) {
    const replica = `${service}.${slot}`
    const writes = stored.find((one) => has(one.writes, last))?.writes
    if (!writes) return world.breach('backup-is-whole', `the backup succeeds without ${last.name} of ${replica}`)
    // A container writes to all its mounts at once. With others on its folder, the last write need not be its own.
    const end = writes.at(-1)?.id
    if (ends.has(replica) && ends.get(replica) !== end && due.length === 2)
      world.breach('backup-is-whole', `the snapshots of ${replica} are of different moments`)
    ends.set(replica, end)
  }
}

/** Only a manager may open a repository, and a case has only workers. So one of them stands in for a moment. */
async function init({ cluster, members }: FolderWorld): Promise<unknown> {
  const node = cluster.store.get('node', members[0]!.name)!
  const context = cluster.maintenance()
  await context.proposer.propose([updateTo({ ...node, role: 'manager' })])
  return setRepository(context, REPOSITORY)
}
