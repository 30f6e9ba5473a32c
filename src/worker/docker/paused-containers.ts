// Finds the containers of tasks that somebody has left paused. Such a task counts as running, but answers nobody.

import { LIMITS } from '../../api/limits.ts'
import type { NodeDescription } from '../../api/spec.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import type { EngineInfo } from './describe-engine.ts'
import type { EngineClient } from './engine-client.ts'

/** Longer than the pauses for a volume's copy or for `docker commit` usually are. */
const LEFT_AFTER_MS = 30_000

export class PausedContainers {
  readonly #engine: EngineClient
  readonly #clock: Clock
  /** by container id: since when every call has found it paused */
  #sinceMs: ReadonlyMap<string, number> = new Map()

  constructor(engine: EngineClient, clock: Clock) {
    this.#engine = engine
    this.#clock = clock
  }

  async describe({ ContainersPaused }: EngineInfo): Promise<Pick<NodeDescription, 'LeftPaused'>> {
    const filters = { status: ['paused'], label: [TASK_ID_LABEL] }
    const paused = ContainersPaused ? await this.#engine.docker().listContainers({ filters }) : []
    const nowMs = this.#clock.nowMs()
    this.#sinceMs = new Map(paused.map(({ Id }) => [Id, this.#sinceMs.get(Id) ?? nowMs]))
    const left = [...this.#sinceMs].flatMap(([id, sinceMs]) => (nowMs - sinceMs >= LEFT_AFTER_MS ? id : []))
    return left.length > 0 ? { LeftPaused: left.sort().slice(0, LIMITS.leftPaused) } : {}
  }
}
