// `swarmd resume ENGINE FILE` is not for users: the guard of a copy's pause runs it (worker/volumes/pause-guard.ts).

import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Log } from '../lib/log.ts'
import { SystemClock } from '../lib/time/clock.ts'
import { EngineClient } from '../worker/docker/engine-client.ts'
import { resumeListed } from '../worker/volumes/pause-guard.ts'
import { VolumeContainers } from '../worker/volumes/volume-containers.ts'

/** After this time without an engine, the next start of swarmd does the rest. */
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
