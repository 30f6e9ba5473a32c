// Entry point of `swarmctl`, the command line of a cluster.

import { errorCode, errorMessage } from '../lib/errors.ts'
import { IS_WINDOWS } from '../lib/files/local-path.ts'
import { run, type Streams } from './run.ts'

if (IS_WINDOWS) {
  // for `~` in Compose files
  process.env.HOME ??= process.env.USERPROFILE ?? ''
  // Windows would run a docker.exe or ssh.exe that lies in a project's folder.
  process.env.NoDefaultCurrentDirectoryInExePath = '1'
}

let exitCodeWithoutReader: number | undefined

function onOutputError(error: Error): void {
  // Windows reports a closed pipe as EOF too.
  if (errorCode(error) !== 'EPIPE' && errorCode(error) !== 'EOF') {
    process.stderr.write(`swarmctl: cannot write the output: ${errorMessage(error)}\n`)
    process.exit(1)
  }
  if (exitCodeWithoutReader !== undefined) process.exit(exitCodeWithoutReader)
}

const streams: Streams = {
  get stdin() {
    return process.stdin
  },
  stdout: process.stdout.on('error', onOutputError),
  stderr: process.stderr.on('error', onOutputError),
  endWithReader: (exitCode) => {
    exitCodeWithoutReader = exitCode
  },
}

// Reports that the process ends before its command has finished. Node would exit silently with 0 when its event loop is empty.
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
  // Keeps the failure's exit code even if writing its message fails on a closed pipe.
  if (exitCode !== 0) exitCodeWithoutReader = exitCode
  // Exits explicitly, because Node would otherwise spend time freeing its heap.
  process.once('beforeExit', () => process.exit())
})
