// A scenario in which a service is stopped, killed and started, also while one of its nodes is silent.

import { startService, stopService } from '../../../src/manager/control/services/stop-service.ts'
import { hasEnded } from '../../../src/manager/tasks/slots.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const NAME = 'web'
/** far below the grace period */
const KILL_MS = 3_000

export const STOP_SCENARIOS = {
  async 'stop and start'(stage: Stage): Promise<void> {
    const { cluster } = stage
    const scope = { kind: 'node' } as const
    const stop = (graceMs?: number): Promise<void> =>
      stage.ask({
        text: `stop ${NAME} ${graceMs ?? ''}`,
        scope,
        perform: (context) => stopService(context, NAME, graceMs),
      })
    const ends = (withinMs: number): Promise<void> =>
      stage.expect('a stopped service stays stopped', 'its tasks end', withinMs, () =>
        stage.view.tasksOfService(stage.service(NAME).id).every(hasEnded),
      )
    const start = async (): Promise<void> => {
      await stage.ask({ text: `start ${NAME}`, scope, perform: (context) => startService(context, NAME) })
      await stage.expect('a good change succeeds', 'all replicas answer', TIMEOUT_MS, () => stage.isWhole(NAME))
    }
    await stage.establish(stage.spec(NAME, 'stubborn'))
    await stop()
    await cluster.advance(KILL_MS)
    await stop(0)
    await ends(KILL_MS)
    await start()
    const victim = stage.client.answering(NAME).find(({ machine }) => !machine.manager)?.machine
    if (!victim) return
    await stage.cutOff(victim, async () => {
      await stop()
      await cluster.advance(60_000)
    })
    await ends(TIMEOUT_MS)
    await start()
  },
}
