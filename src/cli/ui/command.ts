// `swarmctl ui` serves the cluster's page on loopback, until Ctrl-C.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { errorMessage } from '../../lib/errors.ts'
import { parseUint } from '../../lib/go-text/strconv.ts'
import { nodeProgram } from '../../lib/process/node-program.ts'
import { SystemRandom } from '../../lib/random.ts'
import { SystemClock, sleep } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, parsed, switchType } from '../line/flags.ts'
import { ActionRunner } from './action-runner.ts'
import { Connection } from './connection.ts'
import { openBrowser } from './open-browser.ts'
import { bundledPage, PageServer } from './page-server.ts'

/** At exit: how long to wait for the shells to end (END_MS), and then for connections to close (LAST_MS). */
const END_MS = 5_000
const LAST_MS = 200

async function run(context: Context, flags: Flags): Promise<void> {
  const { clock, environment, stdout, stderr } = context
  const connection = new Connection(context)
  await connection.requireOverview()
  const files = bundledPage()
  const folder = privateFolder()
  const idle = new SystemClock({ unref: true })
  const stop = new AbortController()
  const end = (): void => stop.abort()
  context.interrupted().addEventListener('abort', end)
  process.once('SIGTERM', end).once('SIGHUP', end)
  const program = [nodeProgram(), '--', process.argv[1] ?? '', ...connection.fixedFlags]
  const print = (text: string): void => void stderr.write(text)
  const actions = new ActionRunner({ program, environment: connection.fixedEnvironment, folder, print })
  const server = new PageServer({ connection, actions, files, clock, random: new SystemRandom() })
  try {
    const { address, entrance } = await server.listen(parseUint(flags.maybe('port') ?? '0', 10, 16))
    stdout.write(`${address}\n`)
    stderr.write(
      `Whoever has this address acts with your rights on ${connection.session.connection}. Ctrl-C ends the page.\n`,
    )
    if (!flags.on('no-open')) openBrowser(entrance, folder, environment, (text) => stderr.write(`${text}\n`))
    if (!stop.signal.aborted) await once(stop.signal, 'abort')
  } finally {
    process.off('SIGTERM', end).off('SIGHUP', end)
    await Promise.race([server.close(), sleep(idle, END_MS)])
    rmSync(folder, { recursive: true, force: true })
  }
  // Requests to a frozen daemon would keep the process alive for minutes.
  idle.setTimer(LAST_MS, () => process.exit(0))
}

function privateFolder(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'swarmctl-ui-'))
  } catch (error) {
    throw new CliError(
      `cannot create a temporary folder: ${errorMessage(error)}\nSet TMPDIR to a folder that you can write to.`,
    )
  }
}

export const uiCommand: Command = {
  name: 'ui',
  usage: '[OPTIONS]',
  summary: 'Show the cluster in a web browser',
  examples: `  swarmctl ui                         # on a manager
  swarmctl -H ssh://root@manager1 ui  # on your own machine`,
  flags: [
    { name: 'no-open', type: switchType, help: 'Only print the address of the page' },
    {
      name: 'port',
      type: parsed('port', (text) => parseUint(text, 10, 16)),
      help: 'Port on 127.0.0.1 (default: a free one)',
    },
  ],
  operands: { min: 0, max: 0 },
  run,
}
