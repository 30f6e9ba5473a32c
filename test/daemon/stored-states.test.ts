// Which state of a repository `backup recover` accepts. test/soak/recovery.test.ts reads them with restic.

import t from 'tap'
import { packBackup } from '../../src/api/backup/backup-archive.ts'
import { REPOSITORY_ID } from '../../src/api/backup/records.ts'
import { IDENTITY_FILE, newStateKeys } from '../../src/api/backup/state-keys.ts'
import type { Repository } from '../../src/api/objects.ts'
import { newestState, type StateSource } from '../../src/daemon/api/cluster/backups/stored-states.ts'
import { newAgeKey, sealInSlices } from '../../src/lib/crypto/age-file.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { lastStates, type StateSnapshot } from '../../src/manager/backups/last-states.ts'
import { aCluster } from '../support/objects.ts'

/** It must not be taken for a private key. */
const PASSWORD = 'AGE-SECRET-KEY-1 is how this password begins'
const clock = new SystemClock()
const keys = await newStateKeys(PASSWORD)
const repository = { address: '/srv/backups', id: 'repository', password: PASSWORD, environment: {} }

function tags(id: string, number: number, timeMs: number, writer = 'cluster'): StateSnapshot {
  return { kind: 'state', id, clusterId: 'cluster', writer, runId: `run${number}`, number, timeMs, uses: [] }
}

async function sealedState(number: number, recipient: string): Promise<Buffer> {
  const times = { startedAt: '', endedAt: '', history: '', fromIndex: 0, retries: 0 }
  const record: Repository = {
    ...{ kind: 'repository', id: REPOSITORY_ID, meta: aCluster().meta, access: repository, keys },
    ...{ servedUntilMs: 0, succeededAt: '' },
    run: { id: `run${number}`, number, cause: 'user', hasFailed: false, steps: {}, ...times },
  }
  const archive = await packBackup({ index: number, objects: [aCluster({ id: 'cluster' }), record] }, clock)
  return sealInSlices(archive, recipient, clock)
}

t.test('states with another key, or with the tags of another state, are skipped with a warning', async (t) => {
  const nowMs = clock.wallMs()
  const [first, second] = [await sealedState(1, keys.recipient), await sealedState(2, keys.recipient)]
  const files = new Map([
    [tags('first', 1, nowMs), first],
    [tags('second', 2, nowMs + 1), second],
    [tags('foreign', 5, nowMs + 2), await sealedState(5, (await newAgeKey()).recipient)],
    [tags('renumbered', 4, nowMs + 3), first],
    [tags('other', 1, nowMs + 4, 'unknown'), first],
    [tags('later', 2, nowMs + 86_400_000), second],
  ])
  const warnings: string[] = []
  const source: StateSource = {
    restic: {
      fetchFile: async ({ snapshotId, name }, output) => {
        const [, state] = [...files].find(([{ id }]) => id === snapshotId) ?? []
        output.write(name === IDENTITY_FILE ? keys.sealedIdentity : state)
      },
    },
    repository,
    warn: (text) => warnings.push(/snapshot (\w+)/.exec(text)?.[1] ?? text),
    signal: new AbortController().signal,
  }
  const { snapshot, view } = await newestState(source, [...files.keys()], { untilMs: Infinity, writer: '', id: '' })
  t.same([snapshot.id, view.index], ['second', 2])
  t.same(warnings.sort(), ['foreign', 'later', 'other', 'renumber'])
})

t.test('a recovered cluster replaces its original, unless that has gone on', async (t) => {
  const ids = (...states: StateSnapshot[]): readonly string[] => lastStates(states).map(({ id }) => id)
  const [before, recovered] = [tags('before', 1, 10), tags('recovered', 2, 20, 'new')]
  t.same(ids(before, recovered), ['recovered'])
  t.same(ids(before, recovered, tags('returned', 2, 30)), ['returned', 'recovered'])
  t.same(ids(before, { ...recovered, clusterId: 'another' }), ['recovered', 'before'])
  t.same(ids(tags('clock ahead', 1, 99), tags('next', 2, 11)), ['next'])
})
