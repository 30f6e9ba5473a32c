// The main file of swarmd-net, which runs as several processes. `start` runs the holder process: it keeps the sockets open and starts the
// server process (`serve`), which does the work. `hold` runs a new holder after the old one has died. `open` and `probe` are short-lived
// processes that open sockets or test connections, often in another network namespace. `forward` serves /var/run/docker.sock on
// request (packaging/docker-socket.sh). Larger modules are loaded by the command that needs them, because a boot waits for `open`.

import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { nameThisProcess } from '../lib/process/process-name.ts'
import { AwakeClock, LOOKS } from '../lib/time/awake-clock.ts'
import { SystemClock } from '../lib/time/clock.ts'
import { VERSION } from '../lib/version.ts'
import type { ProbeTarget } from './probe/probe-plan.ts'
import { probe } from './probe/prober.ts'
import { NET_HELP, parseNetCommand } from './process/net-options.ts'
import { inheritedSockets, runOpener, type SocketSpec } from './process/raw-socket.ts'
import { socketForwarder } from './process/socket-forwarder.ts'

const program = fileURLToPath(import.meta.url)

async function main(argv: readonly string[]): Promise<void> {
  nameThisProcess('swarmd-net')
  const command = parseNetCommand(argv)
  switch (command.kind) {
    case 'help':
      process.stdout.write(NET_HELP)
      return
    case 'version':
      process.stdout.write(`swarmd-net version ${VERSION}\n`)
      return
    case 'open':
      await runOpener(JSON.parse(command.sockets) as SocketSpec[])
      return
    case 'probe': {
      const targets = JSON.parse(await text(process.stdin)) as ProbeTarget[]
      process.stdout.write(JSON.stringify(await probe(targets, new SystemClock())))
      return
    }
    case 'forward': {
      const fd = inheritedSockets(process.env, process.pid).get('docker')
      if (fd === undefined) throw new CodedError('SOCKET_FAILED', 'only swarmd-docker.socket can start this command')
      await once(socketForwarder(command.swarmd, command.engine).listen({ fd }), 'close')
      return
    }
    case 'start': {
      const { runHolder } = await import('./process/run-holder.ts')
      return runHolder(program, command.options)
    }
    case 'hold': {
      const { runNextHolder } = await import('./process/run-holder.ts')
      return runNextHolder(program, command.options, command.instance)
    }
    case 'serve': {
      const { options, instance } = command
      const { createLog } = await import('../lib/log.ts')
      const { SystemRandom } = await import('../lib/random.ts')
      const log = createLog({ level: options.logLevel }).child({ program: 'swarmd-net' })
      const { runNetServer } = await import('./net-server.ts')
      const clock = AwakeClock.of(new SystemClock(), LOOKS.relaxed)
      await runNetServer({ options, instance, program, clock, random: new SystemRandom(), log })
      return
    }
    case 'remove': {
      const { removeDataPlane } = await import('./process/remove.ts')
      await removeDataPlane(command.options, (line) => process.stdout.write(`${line}\n`))
      return
    }
  }
}

function fail(error: unknown): never {
  const coded = error instanceof CodedError || !(error instanceof Error)
  process.stderr.write(`swarmd-net: ${coded ? errorMessage(error) : error.stack}\n`)
  if (errorCode(error) === 'INVALID_FLAG') process.stderr.write('Run "swarmd-net --help" for its flags.\n')
  process.exit(errorCode(error) === 'INVALID_FLAG' ? 125 : 1)
}

main(process.argv.slice(2)).then(() => process.exit(0), fail)
