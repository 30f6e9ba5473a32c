/**
 * Runs a program of this project so that none of its processes remain when it ends, is interrupted or is killed: see
 * contained.sh. Afterwards only its folders have to be removed.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { removeCgroups } from './cgroups.ts'
import { projectRoot } from './layout.ts'
import { hasSysAdmin } from './preflight.ts'
import { childrenOf, type ProcessId, waitGone } from './processes.ts'
import { productNode } from './product-node.ts'

/** This environment variable marks the process that runs in the namespaces of contained.sh. */
const INSIDE = 'SWARMCTL_CONTAINED'
const END_MS = 10_000
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/**
 * Starts this program a second time, with the same arguments, in the namespaces of contained.sh, and runs `main` there.
 * It then runs on the product's Node.js, and so does all that it starts with `process.execPath`.
 * `cleanUp` removes the folders of the program's labs, before and after.
 * @returns the exit code of `main`; if a signal has stopped this process and all others, 128 plus the signal's number
 */
export async function contained(main: () => Promise<number>, cleanUp: () => Promise<void>): Promise<number> {
  const inside = process.env[INSIDE] !== undefined
  delete process.env[INSIDE] // programs that `main` starts may call `contained` themselves
  if (inside || !hasSysAdmin()) return main() // without the rights for a lab, `main` reports what is missing

  let stoppedBy: (typeof SIGNALS)[number] | undefined
  let stop = (): void => {}
  for (const name of SIGNALS) {
    process.on(name, () => {
      stoppedBy ??= name
      stop()
    })
  }
  await cleanUp()
  const scratch = mkdtempSync(join(tmpdir(), 'swc-'))
  const cgroup = `swarmctl-${process.pid}`
  try {
    if (stoppedBy === undefined) {
      const argv = [productNode, ...process.execArgv, ...process.argv.slice(1)]
      // The second process has its own session, so that Ctrl-C reaches only this process, which then kills all others.
      // If this process is killed, setpriv kills the second one.
      const child = spawn('setpriv', ['--pdeathsig=KILL', join(projectRoot, 'lab/contained.sh'), cgroup, ...argv], {
        detached: true,
        stdio: ['ignore', 'inherit', 'inherit'],
        env: { ...process.env, [INSIDE]: '1', TMPDIR: scratch },
      })
      const ended = new Promise<number>((resolve, reject) => {
        child.once('error', reject)
        child.once('exit', (code) => resolve(code ?? 1))
      })
      let first: readonly ProcessId[] = []
      stop = () => {
        first = childrenOf(child.pid ?? 0)
        child.kill('SIGKILL')
      }
      const code = await ended
      if (stoppedBy === undefined) return code
      await waitGone(first, END_MS) // the first process of a pid namespace ends only after all others in it
    }
    return 128 + constants.signals[stoppedBy]
  } finally {
    await removeCgroups(`/${cgroup}`)
    rmSync(scratch, { recursive: true, force: true })
    await cleanUp()
  }
}
