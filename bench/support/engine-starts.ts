/**
 * Waits for containers to start without asking the cluster. The engines keep every core busy in a deployment, so polling
 * the cluster would lengthen the time that it measures.
 */
import type { Lab } from '../../lab/lab.ts'
import { engineEvents } from './engine-events.ts'

/**
 * Resolves when all engines are watched, which lasts until `signal` aborts.
 * @returns `ended` resolves when the engines have started `count` containers, or when an engine is no longer watched
 */
export async function watchStarts(
  lab: Lab,
  count: number,
  signal: AbortSignal,
): Promise<{ readonly ended: Promise<void> }> {
  const engines = await engineEvents(lab, 'start', signal)
  let left = count
  const ended = new Promise<void>((resolve) => {
    for (const lines of engines) {
      lines
        .on('line', () => --left === 0 && resolve())
        .on('error', () => resolve())
        .on('close', resolve)
    }
  })
  return { ended }
}
