// A stack's cluster with the leader's loop for backups, and nodes that answer from memory.

import type { Test } from 'tap'
import type { BackupRun } from '../../../src/api/backups/records.ts'
import type { FailedInRun } from '../../../src/api/backups/run-outcome.ts'
import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { BackupRunner } from '../../../src/manager/backups/backup-runner.ts'
import { failedVolumes } from '../../../src/manager/backups/failed-volumes.ts'
import { migratedSince } from '../../../src/manager/backups/migrated-since.ts'
import { requireRepository } from '../../../src/manager/backups/repository.ts'
import type { StepContext } from '../../../src/manager/backups/step-context.ts'
import { requestRun, runsJson } from '../../../src/manager/control/backups/runs.ts'
import { Links } from '../../../src/manager/links/links.ts'
import { updateTo } from '../../../src/manager/store/types.ts'
import { newVolume } from '../../../src/manager/volumes/claims/binding.ts'
import { aRepository } from '../../support/objects.ts'
import { LeaderLoops } from './leader-loops.ts'
import { ReleasedStack } from './released-stack.ts'
import { ScriptedNodes } from './scripted-nodes.ts'
import { random } from './volume-cluster.ts'

const HOUR_MS = 3_600_000
const SCHEDULE = 'io.swarmctl.backups.schedule'

export async function startBackups(t: Test, schedule = 'never') {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  const { store, clock } = cluster
  const nodes = new ScriptedNodes(clock)
  /** for each stored state: the migrations that are newer than a volume's snapshot */
  const states: (readonly string[])[] = []
  /** for each stored state: the volumes that have failed */
  const outcomes: (readonly FailedInRun[])[] = []
  const busy = new Set<string>()
  const hooks = { images: async (): Promise<unknown> => undefined }
  const steps = {
    images: () => hooks.images().then(() => ''),
    state: async (context: StepContext) => {
      outcomes.push(failedVolumes(store, context.run))
      states.push(
        store.list('volume').flatMap((one) => migratedSince(store, one, one.backup?.stored?.index ?? 0) ?? []),
      )
      return 'stored'
    },
  }
  for (const { id } of store.list('node'))
    await cluster.changeNode(id, ({ description }) => ({
      description: { ...description, VolumeProblem: '', ResticProblem: '' },
    }))
  const own = store.cluster()!
  await cluster.write([
    updateTo({ ...own, spec: { ...own.spec, Labels: { [SCHEDULE]: schedule } } }),
    { kind: 'create', object: aRepository({ servedUntilMs: clock.wallMs() }) },
  ])
  const shared = { ...cluster.context(random), commands: nodes, steps }
  const others = { surveyor: { catchUp: async () => {} }, keeper: { isBusy: (id: string) => busy.has(id) } }
  const loops = LeaderLoops.start(t, () => [new BackupRunner({ ...shared, ...others, links: new Links(shared) })])
  const elect = (): void => loops.elect()
  const run = (): BackupRun => requireRepository(store).run!
  const ended = async (id: string): Promise<BackupRun> => {
    await cluster.until(() => run()?.id === id && run().endedAt !== '', 'the end of the run', HOUR_MS)
    return run()
  }
  const request = (): Promise<string> => shop.request(requestRun)
  const addVolume = (nodeId: string, Name: string, given: Partial<Parameters<typeof newVolume>[1]> = {}) => {
    const volume = {
      spec: { Name, Labels: {} },
      nodeId,
      storage: 'plain',
      presence: 'present',
      stamp: nodeId + Name,
    } as const
    return cluster.write([{ kind: 'create', object: newVolume(`${nodeId}-${Name}`, { ...volume, ...given }) }])
  }
  const shown = (): readonly string[] =>
    runsJson(store).Run!.Volumes.map(({ Node, Name, State, Reason }) =>
      `${Node}/${Name} ${State} ${Reason ?? ''}`.trim(),
    )
  const backUp = async (): Promise<BackupRun> => ended(await request())
  return { shop, cluster, nodes, states, outcomes, busy, hooks, elect, run, ended, request, backUp, addVolume, shown }
}

export function mounting(...Mounts: readonly MountSpec[]): ServiceSpec {
  const TaskTemplate = { ContainerSpec: { Mounts }, Placement: { Constraints: ['node.id==n1'] } }
  return { Mode: { Replicated: { Replicas: 1 } }, TaskTemplate }
}
