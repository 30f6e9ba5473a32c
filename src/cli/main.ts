// Entry point of `swarmctl`, the command line of a cluster.

import { errorCode, errorMessage } from '../lib/errors.ts'
import { run } from './run.ts'

// the reader of a pipe may close it early: `swarmctl node ls | head -1`
process.stdout.on('error', (error) => {
  if (errorCode(error) === 'EPIPE') process.exit(0)
  process.stderr.write(`swarmctl: cannot write the output: ${errorMessage(error)}\n`)
  process.exit(1)
})

// Node exits with 0 when nothing is left to wait for, even if the command has not ended.
function reportUnfinished(): void {
  process.stderr.write(
    'swarmctl: internal error: the command stopped before its end; check whether it was carried out\n',
  )
  process.exitCode = 1
}
process.once('beforeExit', reportUnfinished)

void run(process.argv.slice(2), process.env, process).then((exitCode) => {
  process.off('beforeExit', reportUnfinished)
  process.exitCode = exitCode
})
