/** A client that keeps one connection or one UDP socket to the image hello, and asks four times a second. */
import { spawn } from 'node:child_process'
import type { Inside } from './inside.ts'

export interface Steady {
  readonly answers: () => number
  /** host name in the last answer */
  readonly answerer: () => string
  readonly isOpen: () => boolean
  readonly end: () => void
}

const PROGRAM = `
  const [protocol, host, port] = process.argv.slice(1)
  const show = (data) => { for (const [, name] of String(data).matchAll(/hostname=(\\S+)/g)) console.log(name) }
  if (protocol === 'udp') {
    const socket = require('dgram').createSocket('udp4').on('message', show)
    setInterval(() => socket.send('?', port, host), 250)
  } else {
    const socket = require('net').connect(port, host).on('data', show)
    socket.on('error', () => process.exit(1)).on('close', () => process.exit(1))
    setInterval(() => socket.write('GET / HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n'), 250)
  }
  process.stdin.on('end', () => process.exit(0)).resume()
`

/** @param prefix of the command line, which decides where the client runs */
export function steady(prefix: readonly string[], protocol: 'tcp' | 'udp', address: string, port: number): Steady {
  const [command = '', ...args] = [...prefix, process.execPath, '-e', PROGRAM, protocol, address, String(port)]
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const names: string[] = []
  child.stdin.on('error', () => {})
  child.stdout.on('data', (data: Buffer) => names.push(...data.toString().trim().split('\n')))
  return {
    answers: () => names.length,
    answerer: () => names.at(-1) ?? '',
    isOpen: () => child.exitCode === null && child.signalCode === null,
    end: () => child.stdin.end(),
  }
}

/** Prefix of a command that runs in the container's network namespace. `docker exec` would end with the engine. */
export async function beside({ host, containerId }: Inside): Promise<readonly string[]> {
  const pid = (await host.docker(['inspect', '-f', '{{.State.Pid}}', containerId])).stdout.trim()
  return host.execArgv(['nsenter', `--net=/proc/${pid}/ns/net`])
}
