// Scenarios with programs that open their port late or never.

import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const HELD = 'a version that never listens replaces no further replica'
const MINUTE_MS = 60_000

export const LISTENING_SCENARIOS = {
  /** The user tries twice, and the first attempt has left a task that does not listen. */
  async 'closed port'(stage: Stage): Promise<void> {
    const { replicas, order } = stage.settings
    if (!(await establish(stage))) return
    const kept = order === 'start-first' ? replicas : replicas - 1
    const isHeld = (): boolean =>
      stage.client.answering('web').length === kept &&
      /does not listen on port 80/.test(stage.service('web').updateStatus?.Message ?? '')
    for (let attempt = 1; attempt <= (kept > 0 ? 2 : 1); attempt++) {
      await stage.updateTo('web', 'deaf')
      await stage.cluster.advance(1.5 * MINUTE_MS)
      await stage.expect(HELD, 'the update says why it waits', 0, isHeld)
    }
    await stage.cluster.advance(8 * MINUTE_MS)
    const { code } = await stage.exit('web')
    if (code === 0) throw new ClusterViolation('exit code 0 is true', 'the new version does not listen')
    await stage.expect(HELD, 'the old version answers', 0, () => stage.client.answering('web').length >= kept)
  },

  async 'start of five minutes'(stage: Stage): Promise<void> {
    if (!(await establish(stage, Math.min(2, stage.settings.replicas), 'stop-first'))) return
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
}

/** @returns false if the cluster has a node that is too old for these promises */
async function establish(stage: Stage, replicas?: number, Order = stage.settings.order): Promise<boolean> {
  if (stage.hasNodeWithout('publicPorts')) return false
  const spec = stage.spec('web', 'good', replicas)
  await stage.establish({ ...spec, UpdateConfig: { ...spec.UpdateConfig, Order, Parallelism: 1 } })
  return true
}
