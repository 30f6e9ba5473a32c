// Connects a client to the input and output of a container, without losing the end of the output. A plain attach loses it in two ways: the
// engine discards what a slow reader has not taken two seconds after the container's exit, and unread input makes the connection fail. So
// this file reads the rest at once when the container's process has ended, and sends input on a connection of its own.

import type { Duplex } from 'node:stream'
import { poll } from '../../../lib/async/poll.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { ContainerProcesses } from '../../../worker/docker/container-processes.ts'
import type { Engine } from '../../engine/engine.ts'
import { acceptUpgrade } from '../http/raw-request.ts'

export interface AttachOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly containerId: string
  readonly hasInput: boolean
}

/** Output that may wait for the client while the container's process is known to run. */
const AHEAD_BYTES = 1024 * 1024
/** The limit while nothing is known about the process, which may have ended already. */
const UNKNOWN_AHEAD_BYTES = 32 * 1024 * 1024
const LOOK_MS = 200
/** The engine cannot attach without keys that detach a terminal. Nobody types these, unlike its default Ctrl-P. */
const DETACH_KEYS = encodeURIComponent('ctrl-^,ctrl-_,ctrl-],ctrl-@')

/** Resolves when the client is attached. @throws {CodedError} ENGINE_UNREACHABLE, CONFLICT */
export async function attachContainer(client: Duplex, options: AttachOptions): Promise<void> {
  const output = await attach(options, 'stdout=1&stderr=1')
  try {
    const input = options.hasInput ? await attach(options, `stdin=1&detachKeys=${DETACH_KEYS}`) : undefined
    input?.resume().once('close', () => client.unpipe(input).resume())
    if (input) client.pipe(input)
    else client.resume()
    acceptUpgrade(client)
    void copyOutput(output, client, options).finally(() => input?.destroy())
  } catch (error) {
    output.destroy()
    throw error
  }
}

async function attach({ engine, containerId }: AttachOptions, streams: string): Promise<Duplex> {
  const path = await engine.versionedUrl(`/containers/${encodeURIComponent(containerId)}/attach?stream=1&${streams}`)
  return new Promise((resolve, reject) => {
    const request = engine.request({ method: 'POST', path, headers: { upgrade: 'tcp' } })
    request.setHeader('connection', 'Upgrade')
    request.once('upgrade', (_response, socket, head) => {
      socket.unshift(head)
      resolve(socket.on('error', () => {}))
    })
    request.once('response', (response) => {
      response.destroy()
      reject(
        new CodedError('CONFLICT', `the engine refused to attach to the container (status ${response.statusCode})`),
      )
    })
    request.once('error', (error) => reject(engine.unreachable(error))).end()
  })
}

/** Never throws: whoever reads the output checks that the container has ended with it. */
async function copyOutput(output: Duplex, client: Duplex, options: AttachOptions): Promise<void> {
  let runs: (() => boolean | undefined) | undefined
  const hasRoom = (): boolean => {
    const state = runs?.()
    return state === false || client.writableLength <= (state ? AHEAD_BYTES : UNKNOWN_AHEAD_BYTES)
  }
  try {
    for await (const chunk of output) {
      if (client.destroyed) return
      // The container has a process only from its start on, which its first output proves.
      runs ??= watchProcess(options)
      client.write(chunk)
      if (client.writableLength > AHEAD_BYTES) await room(client, hasRoom, options.clock)
    }
  } catch {
    // The engine has gone.
  }
  client.end()
}

async function room(client: Duplex, hasRoom: () => boolean, clock: Clock): Promise<void> {
  const drained = new AbortController()
  const wake = (): void => drained.abort()
  client.once('drain', wake).once('close', wake)
  await poll(clock, { everyMs: LOOK_MS, signal: drained.signal }, hasRoom)
  client.off('drain', wake).off('close', wake)
}

/** Returns a function that tells whether the container's process runs. The engine reports the exit only after it has discarded the output. */
function watchProcess({ engine, containerId }: AttachOptions): () => boolean | undefined {
  const processes = new ContainerProcesses()
  let pid = 0
  const runs = (): boolean | undefined => processes.runs({ pid, containerId })
  engine
    .docker()
    .getContainer(encodeURIComponent(containerId))
    .inspect()
    .then(({ State }) => {
      pid = State.Pid
      runs() // lets `processes` learn now, while the container runs, whether /proc shows it
    })
    .catch(() => {})
  return runs
}
