// Entry point of `swarmctl`, the command line of a cluster.

import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'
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
/** The codes of a write that has no reader. Windows reports a closed pipe as EOF too. */
const readerGone = new Set<string | undefined>(['EPIPE', 'EOF'])

function onOutputError(error: Error): void {
  if (!readerGone.has(errorCode(error))) {
    process.stderr.write(`swarmctl: cannot write the output: ${errorMessage(error)}\n`)
    process.exit(1)
  }
  if (exitCodeWithoutReader !== undefined) process.exit(exitCodeWithoutReader)
}

function outliveTerminal(): void {
  // A write can fail before SIGHUP arrives: with EIO on a terminal, and with ECONNRESET on a socket.
  readerGone.add('EIO').add('ECONNRESET')
  // At its exit, Node restores the settings of each open terminal, and aborts if that terminal is gone.
  const terminals = [0, 1, 2].filter((descriptor) => isatty(descriptor))
  process.once('exit', () => {
    for (const descriptor of terminals) if (!isatty(descriptor)) closeSync(descriptor)
  })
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
  outliveTerminal,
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
