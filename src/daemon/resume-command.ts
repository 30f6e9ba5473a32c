// `swarmd resume ENGINE FILE` is internal: worker/volumes/pause-guard.ts runs it to resume containers that were paused for a volume copy.

import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Log } from '../lib/log.ts'
import { SystemClock } from '../lib/time/clock.ts'
import { EngineClient } from '../worker/docker/engine-client.ts'
import { resumeListed } from '../worker/volumes/pause-guard.ts'
import { VolumeContainers } from '../worker/volumes/volume-containers.ts'

/** If the engine does not answer for this long, the command gives up. swarmd then resumes the containers at its next start. */
const GIVE_UP_MS = 3_600_000

export async function resumeCommand([engine = '', pausedFile = '']: readonly string[], log: Log): Promise<void> {
  const clock = new SystemClock()
  const late = new AbortController()
  clock.setTimer(GIVE_UP_MS, () => late.abort())
  const containers = new VolumeContainers({ engine: new EngineClient(engine), clock, log })
  await resumeListed({ containers, clock, log }, pausedFile, late.signal)
}

export function swarmdProgram(): string {
  const bundled = fileURLToPath(new URL('./swarmd.mjs', import.meta.url))
  return existsSync(bundled) ? bundled : fileURLToPath(new URL('./main.js', import.meta.url))
}
