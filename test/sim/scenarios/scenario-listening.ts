// Scenarios with programs that open their port late or never.

import { HOLD_MAX_MS } from '../../../src/api/networks/data-plane.ts'
import { isHeld, refusingHost } from '../checks/cluster-holds.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const HELD = 'a version that never listens replaces no further replica'
const NO_REFUSAL = 'a planned gap refuses no connection'
const LATEST_NEWS_MS = 1_000
const MINUTE_MS = 60_000

export const LISTENING_SCENARIOS = {
  /** The user tries twice, and the first attempt has left a task that does not listen. */
  async 'closed port'(stage: Stage): Promise<void> {
    const { replicas, order } = stage.settings
    await establish(stage)
    const kept = order === 'start-first' ? replicas : replicas - 1
    const isWaiting = (): boolean =>
      stage.client.answering('web').length === kept &&
      /does not listen on port 80/.test(stage.service('web').updateStatus?.Message ?? '')
    for (let attempt = 1; attempt <= (kept > 0 ? 2 : 1); attempt++) {
      await stage.updateTo('web', 'deaf')
      await stage.cluster.advance(1.5 * MINUTE_MS)
      await stage.expect(HELD, 'the update says why it waits', 0, isWaiting)
    }
    await stage.cluster.advance(8 * MINUTE_MS)
    const { code } = await stage.exit('web')
    if (code === 0) throw new ClusterViolation('exit code 0 is true', 'the new version does not listen')
    await stage.expect(HELD, 'the old version answers', 0, () => stage.client.answering('web').length >= kept)
  },

  async 'start of five minutes'(stage: Stage): Promise<void> {
    await establish(stage, Math.min(2, stage.settings.replicas), 'stop-first')
    await stage.updateTo('web', 'tardy')
    await stage.expect('a good change succeeds', 'the update ends', 15 * MINUTE_MS, () => {
      return (stage.service('web').updateStatus?.State ?? 'updating') !== 'updating'
    })
    await stage.succeeds('web')
  },

  /** The client checks that each task gets traffic from its start, which a program may need in order to listen at all. */
  async 'restart of all replicas'(stage: Stage): Promise<void> {
    await stage.establish(stage.spec('web', 'late'))
    await stage.cluster.advance(10_000)
    await stage.crash('web')
    await stage.expect('a good change succeeds', 'web answers again', TIMEOUT_MS, () => stage.isWhole('web'))
  },

  async 'planned gaps'(stage: Stage): Promise<void> {
    await establishAlone(stage)
    const drain = (): Promise<void> => {
      const nodeId = stage.client.answering('web')[0]!.task.nodeId
      return stage.changeNodes([stage.view.get('node', nodeId)!], { Availability: 'drain' })
    }
    const changes = [() => stage.updateTo('web', 'late'), () => stage.update('web', {}, 'previous')]
    for (const change of stage.view.list('node').length > 1 ? [...changes, drain] : changes) {
      const [old] = stage.client.answering('web')
      await change()
      await untilHeld(stage)
      const endMs = stage.cluster.clock.nowMs() + HOLD_MAX_MS - LATEST_NEWS_MS
      while (stage.cluster.clock.nowMs() < endMs) {
        const host = refusingHost(stage.cluster, stage.client, 'web')
        if (host) throw new ClusterViolation(NO_REFUSAL, `${host} refuses connections to web`)
        await stage.cluster.advance(50)
      }
      await stage.expect(NO_REFUSAL, 'a successor answers', TIMEOUT_MS, () =>
        stage.client.answering('web').some((run) => run !== old),
      )
      await stage.cluster.advance(10_000)
    }
    await stage.updateTo('web', 'broken')
    await stage.exit('web')
  },

  async 'planned gap without a leader'(stage: Stage): Promise<void> {
    await establishAlone(stage)
    await stage.force('web')
    await untilHeld(stage)
    await stage.cutOff(stage.cluster.leader()!, async () => {
      await stage.expect('a hold ends in time', 'no node holds', HOLD_MAX_MS + LATEST_NEWS_MS, () => {
        return !stage.cluster.machines.some(isHeld)
      })
    })
  },
}

async function establishAlone(stage: Stage): Promise<void> {
  const stopFirst = { Order: 'stop-first', Parallelism: 1 } as const
  await stage.establish({ ...stage.spec('web', 'late', 1), UpdateConfig: stopFirst, RollbackConfig: stopFirst })
}

function untilHeld(stage: Stage): Promise<void> {
  return stage.expect(NO_REFUSAL, 'a node holds connections', TIMEOUT_MS, () => stage.cluster.machines.some(isHeld))
}

async function establish(stage: Stage, replicas?: number, Order = stage.settings.order): Promise<void> {
  const spec = stage.spec('web', 'good', replicas)
  await stage.establish({ ...spec, UpdateConfig: { ...spec.UpdateConfig, Order, Parallelism: 1 } })
}
