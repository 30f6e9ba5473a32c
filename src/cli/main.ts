// Entry point of `swarmctl`, the command line of a cluster.

import { errorCode, errorMessage } from '../lib/errors.ts'
import { lazyOutput } from './line/lazy-output.ts'
import { run, type Streams } from './run.ts'

function endAtOutputError(error: Error): void {
  // the reader of a pipe may close it early: `swarmctl node ls | head -1`
  if (errorCode(error) === 'EPIPE') process.exit(0)
  process.stderr.write(`swarmctl: cannot write the output: ${errorMessage(error)}\n`)
  process.exit(1)
}

const streams: Streams = {
  get stdin() {
    return process.stdin
  },
  stdout: lazyOutput(1, () => process.stdout.on('error', endAtOutputError)),
  stderr: lazyOutput(2, () => process.stderr),
}

// Node exits with 0 when nothing is left to wait for, even if the command has not ended.
function reportUnfinished(): void {
  process.stderr.write(
    'swarmctl: internal error: the command stopped before its end; check whether it was carried out\n',
  )
  process.exitCode = 1
}
process.once('beforeExit', reportUnfinished)

void run(process.argv.slice(2), process.env, streams).then((exitCode) => {
  process.off('beforeExit', reportUnfinished)
  process.exitCode = exitCode
  // Node would otherwise free its heap piece by piece.
  process.once('beforeExit', () => process.exit())
})
