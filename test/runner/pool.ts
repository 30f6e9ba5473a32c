/** Runs test files side by side, and lends the shared labs to those that ask for one. */
import type { TestFile } from './test-files.ts'

export interface LentLab {
  readonly dir: string
  down(): Promise<void>
}

export interface Turn {
  /** @throws if the lab does not start */
  readonly lab: () => Promise<LentLab>
  /** the time since its start, of which each moment is divided among the files that ran in it */
  readonly shareMs: () => number
}

export interface PoolOptions {
  readonly jobs: number
  readonly signal: AbortSignal
  readonly startLab: () => Promise<LentLab>
  /** @returns false if the file has failed, and may have left its lab in any state */
  readonly run: (file: TestFile, turn: Turn) => Promise<boolean>
}

/** Starts the files in their order, except that one which waits for a lab lets others pass. */
export async function pool(files: readonly TestFile[], { jobs, signal, startLab, run }: PoolOptions): Promise<void> {
  // A lab takes a while to start, and uses memory while no file has it.
  const labsMax = Math.ceil(jobs * 0.75)
  const waiting = [...files]
  const running = new Map<TestFile, Promise<void>>()
  const idle: LentLab[] = []
  let lastStart: Promise<unknown> = Promise.resolve()
  let shareMs = 0
  let sharedUntilMs = performance.now()

  const share = (): number => {
    const nowMs = performance.now()
    shareMs += (nowMs - sharedUntilMs) / Math.max(running.size, 1)
    sharedUntilMs = nowMs
    return shareMs
  }

  const next = (): TestFile | undefined => {
    const others = [...running.keys()]
    if (signal.aborted || others.length >= jobs || others.some((file) => file.runsAlone)) return undefined
    const hasLab = others.filter((file) => file.sharesLab).length < labsMax
    const file = waiting.find((file) => file.runsAlone || !file.sharesLab || hasLab)
    return file?.runsAlone && others.length > 0 ? undefined : file
  }

  const keepLabs = async (count: number): Promise<void> => {
    await Promise.all(idle.splice(count).map((lab) => lab.down()))
  }

  const takeTurn = async (file: TestFile): Promise<void> => {
    const fromMs = share()
    if (file.runsAlone) await keepLabs(file.sharesLab ? 1 : 0)
    let lent: LentLab | undefined
    const lab = async (): Promise<LentLab> => {
      lent = idle.pop()
      if (lent) return lent
      // Labs start one after another, because they build the same images.
      const coming = lastStart.then(startLab)
      lastStart = coming.catch(() => {})
      lent = await coming
      return lent
    }
    const isSound = await run(file, { lab, shareMs: () => Math.round(share() - fromMs) })
    if (lent && isSound) idle.push(lent)
    else await lent?.down()
    await keepLabs(signal.aborted ? 0 : waiting.filter((other) => other.sharesLab).length)
    share()
    running.delete(file)
  }

  do {
    for (let file = next(); file; file = next()) {
      waiting.splice(waiting.indexOf(file), 1)
      running.set(file, takeTurn(file))
    }
    if (running.size > 0) await Promise.race(running.values())
  } while (running.size > 0 || next())
}
