// A backup while releases with a migration keep coming. The containers tell when a migration has really run.

import { parseSnapshot } from '../../../src/api/backups/snapshot-tags.ts'
import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { VOLUMES_LABEL } from '../../../src/api/volumes/labels.ts'
import { repositoryOf } from '../../../src/manager/backups/repository.ts'
import { requestRun } from '../../../src/manager/control/backups/runs.ts'
import { removeRepository, setRepository } from '../../../src/manager/control/backups/set-repository.ts'
import type { Run } from '../checks/cluster-client.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import { completes } from '../cluster/cluster-programs.ts'
import { ACCESS, keysFor } from '../data/backup-operator.ts'
import type { Operation } from '../users/cluster-operator.ts'
import { migrationSpec } from '../users/cluster-releases.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const VOLUMES = ['orders', 'files', 'notes']
const RELEASE_EVERY_MS = 10_000
const MAX_RELEASES = 60

export const BACKUP_SCENARIOS = {
  async 'backup during releases'(stage: Stage): Promise<void> {
    if (stage.hasOldNode) return
    const { cluster, client } = stage
    const migratedMs: number[] = []
    const observer = ({ task }: Run): void => {
      if (completes(task.spec)) migratedMs.push(cluster.clock.wallMs())
    }
    const deploy = (specs: readonly ServiceSpec[]) => stage.ask(stage.pipelines.deployment(specs, {}))
    const ask = (text: string, perform: Operation['perform']) => stage.ask({ text, scope: { kind: 'other' }, perform })
    const expectLive = (): Promise<void> =>
      stage.expect('a good change succeeds', 'the release is live', TIMEOUT_MS, () => {
        return stage.view.releasesOf(STACK).at(-1)?.state === 'live'
      })
    await deploy(VOLUMES.map((name) => keeper(stage, name)))
    await expectLive()
    const repository = { Access: { ...ACCESS, password: 'secret' }, Keys: keysFor('secret') }
    await ask('backup init', (context) => setRepository(context, repository))
    // With a slow store, releases come during every read, and the first read may outlast its hold.
    cluster.repository.fault = stage.settings.order === 'start-first' ? 'slow' : undefined
    client.observers.add(observer)
    await deploy(migrated(stage))
    await ask('backup run', requestRun)
    await cluster.advance(3_000)
    for (let count = 0; !repositoryOf(stage.view)?.run?.steps.state; count++) {
      if (count === MAX_RELEASES) throw broken('releases starve a backup')
      await deploy(migrated(stage))
      await cluster.advance(RELEASE_EVERY_MS)
    }
    cluster.repository.fault = undefined
    await expectLive()
    client.observers.delete(observer)
    checkRun(stage, migratedMs)
    await repairLastSnapshot(stage)
    await ask('backup off', removeRepository)
  },
}

/** A damaged last snapshot is no loss, and nothing is left of it after `backup repair --forget`. */
async function repairLastSnapshot(stage: Stage): Promise<void> {
  const expectEnd = (earlierId?: string): Promise<void> =>
    stage.expect('backups keep their promises', 'the run ends', TIMEOUT_MS, () => {
      const run = repositoryOf(stage.view)?.run
      return Boolean(run?.endedAt) && run?.id !== earlierId
    })
  await expectEnd()
  const [snapshotId = ''] = stage.view.volumesNamed('orders').flatMap(({ backup }) => backup?.stored?.snapshotId ?? [])
  const earlierId = repositoryOf(stage.view)?.run?.id
  stage.cluster.repository.rot(snapshotId)
  const perform: Operation['perform'] = (context) => requestRun(context, { forgets: true })
  await stage.ask({ text: 'backup repair --forget', scope: { kind: 'other' }, perform })
  await expectEnd(earlierId)
  const { loss, damage } = repositoryOf(stage.view) ?? {}
  if (loss ?? damage) throw broken(`a repair has left a problem: ${(loss ?? damage)?.message}`)
}

/** No migration starts or ends between the first of the snapshots that count and the state. */
function checkRun({ cluster }: Stage, migratedMs: readonly number[]): void {
  const snapshots = [...cluster.repository.snapshots.values()].flatMap((listed) => parseSnapshot(listed) ?? [])
  const state = snapshots.find((one) => one.kind === 'state')
  if (state?.outcome?.hasFailed !== false) throw broken(`the run has failed: ${JSON.stringify(state?.outcome)}`)
  const readMs = VOLUMES.map((name) => {
    const last = snapshots.findLast((one) => one.kind === 'volume' && one.name === name && one.runId === state.runId)
    if (!last) throw broken(`${name} has no snapshot`)
    return last.timeMs
  })
  if (migratedMs.some((ms) => ms >= Math.min(...readMs) && ms <= state.timeMs))
    throw broken('a migration has run between a snapshot and its state')
}

function keeper(stage: Stage, name: string): ServiceSpec {
  const spec = stage.spec(`${STACK}_${name}`, 'good', 1, {
    ContainerSpec: { Mounts: [{ Source: name, Target: '/data' }] },
  })
  return { ...spec, Labels: { [STACK_LABEL]: STACK, [VOLUMES_LABEL]: 'stay' } }
}

function migrated(stage: Stage): readonly ServiceSpec[] {
  const { migration: form } = stage.settings
  const [Name, image] = [`${STACK}_migrate`, stage.image('once')]
  const web = (Labels: Record<string, string>): ServiceSpec => ({
    ...stage.spec(`${STACK}_web`, 'good', 1),
    Labels: { [STACK_LABEL]: STACK, ...Labels },
  })
  if (form === 'pre_start') return [web({ [PRE_START_LABEL]: JSON.stringify([{ image }]) })]
  return [
    { Name, Labels: { [STACK_LABEL]: STACK }, ...migrationSpec(form, image) },
    web({ [DEPENDS_ON_LABEL]: `${Name}:completed` }),
  ]
}

function broken(detail: string): ClusterViolation {
  return new ClusterViolation('backups keep their promises', detail)
}
