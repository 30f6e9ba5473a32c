// Scenarios with a stack, most of them with a long migration in one of its three forms.

import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { Node } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { VOLUMES_LABEL } from '../../../src/api/volumes/labels.ts'
import type { Run } from '../checks/cluster-client.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import { completes, type Program } from '../cluster/cluster-programs.ts'
import { migrationSpec } from '../users/cluster-releases.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

export const RELEASE_SCENARIOS = {
  async 'automatic rollback during a migration'(stage: Stage): Promise<void> {
    await deploy(stage, [member(stage, 'web', 'good'), member(stage, 'side', 'good')])
    await expectLive(stage)
    await deploy(stage, [...migrated(stage, 'lengthy'), member(stage, 'side', 'broken')])
    await stage.cluster.advance(35_000)
    await expectLive(stage)
  },

  async 'crashes during a migration'(stage: Stage): Promise<void> {
    await stage.ask(stage.pipelines.deployment([...migrated(stage, 'lengthy'), member(stage, 'side', 'dying')], {}))
    const hasFailed = (): boolean => stage.view.releasesOf(STACK).at(-1)?.state === 'failed'
    await stage.expect('a live release is what was asked for', 'the release fails', TIMEOUT_MS, hasFailed)
  },

  async 'drain during a migration'(stage: Stage): Promise<void> {
    const { task } = await beginMigration(stage)
    await stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability: 'drain' })
    await expectLive(stage)
  },

  /** The pipeline tries again while nobody knows how the migration fares. */
  async 'lost node during a migration'(stage: Stage): Promise<void> {
    const { machine, task } = await beginMigration(stage)
    await stage.cutOff(machine, async () => {
      const isDown = (): boolean => stage.view.get('node', task.nodeId)?.status.state === 'down'
      await stage.cluster.until(isDown, TIMEOUT_MS, 'the node counts as down')
      await stage.cluster.advance(2_000)
      await deploy(stage, migrated(stage, 'once'))
      await stage.cluster.advance(15_000)
    })
  },

  /** Only the engine knows the exit code. */
  async 'stopped engine during a migration'(stage: Stage): Promise<void> {
    const { machine } = await beginMigration(stage)
    await stage.withFault(machine, 'the engine stops, its containers go on', async () => {
      machine.engine.goDown({ liveRestore: true })
      await stage.cluster.advance(50_000)
      machine.engine.goUp()
    })
    await expectLive(stage)
  },

  async 'rollback after a migration'(stage: Stage): Promise<void> {
    const versions = [migrated(stage, 'once'), migrated(stage, 'once')] as const
    for (const [at, specs] of versions.entries()) {
      await deploy(stage, specs, `-${at}`)
      await expectLive(stage)
    }
    // Each deployment of a job is a release.
    if (stage.settings.migration !== 'job') {
      const { id } = stage.view.releasesOf(STACK).at(-1)!
      await deploy(stage, versions[1], '-renamed')
      await expectNames(stage, '-renamed', id)
    }
    await stage.ask(stage.pipelines.rollback())
    await expectLive(stage)
    await expectNames(stage, '-0')
  },

  /** The second release leaves the failed migration as it is, so the rollback to it restores one that has never completed. */
  async 'rollback to a failed migration'(stage: Stage): Promise<void> {
    const failing = migrated(stage, 'crashy')
    const fails = async (): Promise<void> => {
      await stage.ask(stage.pipelines.deployment(failing, {}))
      const hasFailed = (): boolean => stage.view.releasesOf(STACK).at(-1)?.state === 'failed'
      await stage.expect('a live release is what was asked for', 'the release fails', TIMEOUT_MS, hasFailed)
    }
    if (stage.settings.migration === 'pre_start') return
    await fails()
    for (const specs of [[member(stage, 'side', 'good')], migrated(stage, 'once').slice(0, 1)]) {
      await deploy(stage, specs)
      await expectLive(stage)
    }
    await stage.ask(stage.pipelines.rollback())
    await expectLive(stage)
    await fails()
  },

  /** `early` has its volume before the others are planned, so only a move can bring it to them. */
  async 'joined volumes'(stage: Stage): Promise<void> {
    const mounting = (name: string, sources: readonly string[], ReadOnly = false): ServiceSpec => {
      const Mounts = sources.map((source) => ({ Source: `joined-${source}`, Target: `/${source}`, ReadOnly }))
      const spec = stage.spec(`${STACK}_${name}`, 'good', 1, { ContainerSpec: { Mounts } })
      return { ...spec, Labels: { [STACK_LABEL]: STACK, [VOLUMES_LABEL]: 'stay' } }
    }
    const first = [
      mounting('early', ['a']),
      mounting('left', ['b']),
      mounting('right', ['c']),
      mounting('both', ['b', 'c']),
    ]
    const all = [...first, mounting('reader', ['a', 'b'], true)]
    const nodesOf = (specs: readonly ServiceSpec[]): readonly (string | undefined)[] =>
      specs.map(({ Name = '' }) => stage.client.answering(Name)[0]?.task.nodeId)
    const expectTogether = (specs: readonly ServiceSpec[], left = ''): Promise<void> =>
      stage.expect('services that share volumes run together', 'all answer on one node', TIMEOUT_MS, () =>
        nodesOf(specs).every((nodeId, _, [other]) => nodeId !== undefined && nodeId !== left && nodeId === other),
      )
    await deploy(stage, first)
    await expectLive(stage)
    await expectTogether(first.slice(1))
    await deploy(stage, all)
    await expectLive(stage)
    await expectTogether(all)
    const node = stage.view.get('node', nodesOf(all)[0]!)!
    const isSpare = ({ id, status }: Node): boolean => id !== node.id && status.state === 'ready'
    if (!stage.view.list('node').some(isSpare)) return
    await stage.changeNodes([node], { Availability: 'drain' })
    await expectTogether(all, node.id)
  },

  /** Another service is down, so the stack is in no good state when it gets its hotfix. */
  async 'automatic rollback after a hotfix'(stage: Stage): Promise<void> {
    const [web, side] = [`${STACK}_web`, member(stage, 'side', 'needy')]
    const needy = {
      ...side,
      TaskTemplate: { ContainerSpec: { ...side.TaskTemplate?.ContainerSpec, Env: ['NEEDS=db'] } },
    }
    await stage.establish(stage.spec('db', 'good', 1))
    await deploy(stage, [member(stage, 'web', 'good'), needy, member(stage, 'worker', 'good')])
    await expectLive(stage)
    await stage.scale('db', 0)
    await stage.cluster.advance(15_000)
    await stage.updateTo(web, 'good')
    await stage.succeeds(web)
    const images = (): string =>
      [...new Set(stage.client.answering(web).map(({ task }) => task.spec.ContainerSpec?.Image))].join()
    const hotfix = images()
    await deploy(stage, [member(stage, 'worker', 'broken')])
    await stage.cluster.advance(30_000)
    if (images() !== hotfix)
      throw new ClusterViolation(
        'an automatic rollback undoes only its release',
        `${web} runs ${images()}, not ${hotfix}`,
      )
  },
}

function member(stage: Stage, name: string, program: Program): ServiceSpec {
  return { ...stage.spec(`${STACK}_${name}`, program, 2), Labels: { [STACK_LABEL]: STACK } }
}

/** A new version of `web`, with its migration. Both avoid the leader, whose cable no scenario cuts. */
function migrated(stage: Stage, program: Program): readonly ServiceSpec[] {
  const Placement = { Constraints: [`node.hostname!=${stage.cluster.leader()?.host}`] }
  const placed = (spec: ServiceSpec): ServiceSpec => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } })
  const web = placed(member(stage, 'web', 'good'))
  const { migration: form } = stage.settings
  const image = stage.image(program)
  if (form === 'pre_start')
    return [{ ...web, Labels: { ...web.Labels, [PRE_START_LABEL]: JSON.stringify([{ image }]) } }]
  const Name = `${STACK}_migrate`
  return [
    { Name, Labels: { [STACK_LABEL]: STACK }, ...placed(migrationSpec(form, image)) },
    { ...web, Labels: { ...web.Labels, [DEPENDS_ON_LABEL]: `${Name}:completed` } },
  ]
}

function deploy(stage: Stage, specs: readonly ServiceSpec[], nameSuffix?: string): Promise<void> {
  return stage.ask(stage.pipelines.deployment(specs, { RollbackOnFailure: true }, nameSuffix))
}

/** @param releaseId of the newest release, if that is known */
function expectNames(stage: Stage, suffix: string, releaseId?: string): Promise<void> {
  return stage.expect('container names follow releases, and make none', `names end in ${suffix}`, TIMEOUT_MS, () => {
    const { id, containerNames = [] } = stage.view.releasesOf(STACK).at(-1)!
    const web = containerNames.find(({ service }) => service === `${STACK}_web`)
    return web?.name === `${STACK}_web${suffix}` && id === (releaseId ?? id)
  })
}

async function beginMigration(stage: Stage): Promise<Run> {
  await deploy(stage, migrated(stage, 'lengthy'))
  const find = (): Run | undefined => stage.client.running().find(({ task }) => completes(task.spec))
  await stage.cluster.until(() => find() !== undefined, TIMEOUT_MS, 'the migration starts')
  await stage.cluster.advance(1_000)
  return find()!
}

function expectLive(stage: Stage): Promise<void> {
  const isLive = (): boolean => stage.view.releasesOf(STACK).at(-1)?.state === 'live'
  return stage.expect('a good change succeeds', 'the release is live', TIMEOUT_MS, isLive)
}
