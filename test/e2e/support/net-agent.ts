/**
 * The program of a container in tests of packets: it serves and sends requests as instructed, with one JSON object in each line of stdin
 * and stdout. It is started in a network namespace with `ip netns exec`.
 */
import { createSocket } from 'node:dgram'
import { connect, createServer, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

export type AgentRequest =
  /**
   * Serves TCP and UDP on both families: each line or packet is answered with `NAME ADDRESS PORT` of the client, and a long one with its
   * length.
   */
  | { readonly op: 'serve'; readonly name: string; readonly port: number; readonly host?: string }
  | {
      readonly op: 'ask'
      readonly protocol: 'tcp' | 'udp'
      readonly host: string
      readonly port: number
      readonly localPort?: number
      readonly localAddress?: string
      /** length of the question */
      readonly bytes?: number
      readonly timeoutMs?: number
    }
  /** Sends TCP questions one after another until `calm`, which returns the numbers of failed and of all questions, and the errors. */
  | { readonly op: 'storm'; readonly key: string; readonly host: string; readonly port: number }
  | { readonly op: 'calm'; readonly key: string }
  /** Opens a TCP connection for `again`. */
  | {
      readonly op: 'hold'
      readonly key: string
      readonly host: string
      readonly port: number
      readonly localPort?: number
    }
  | { readonly op: 'again'; readonly key: string }
  /** Like `again`, but the server keeps the answer until it gets the request `answer`. */
  | { readonly op: 'later'; readonly key: string }
  /** Asks for more data than the buffers take, and reads none of it. */
  | { readonly op: 'stall'; readonly key: string }
  /** Reads the data that `stall` has asked for. */
  | { readonly op: 'read'; readonly key: string }
  /** How many answers the server keeps. */
  | { readonly op: 'kept' }
  | { readonly op: 'answer' }

/** Only ends a hang: on a busy machine, an answer can take seconds. */
const TIMEOUT_MS = 20_000
const STORM_PAUSE_MS = 3
const NEWLINE = 10
/** Length of a question whose answer is kept until `answer`. */
const LATER_BYTES = 5
/** Length of a question whose answer has `DOWNLOAD_BYTES`. */
const STALL_BYTES = 6
const DOWNLOAD_BYTES = 8 << 20
/**
 * Each question gets a source port of its own, between those that tests name and those that the kernel draws. The kernel draws at random,
 * so a port can repeat while conntrack or a task still knows its flow. The tasks would then not answer in turn.
 */
let nextPort = 20_000
const kept: (() => void)[] = []
const held = new Map<string, Socket>()
const storms = new Map<string, { errors: string[]; asked: number; end: (() => void) | undefined }>()

function codeOf(error: Error): string {
  return 'code' in error ? String(error.code) : error.message
}

function perform(request: AgentRequest): Promise<string> {
  switch (request.op) {
    case 'serve':
      return serve(request.name, request.port, request.host)
    case 'ask':
      return (request.protocol === 'udp' ? askUdp : askTcp)({ localPort: nextPort++, ...request })
    case 'hold':
      return hold(request)
    case 'storm':
      void storm(request)
      return Promise.resolve('begun')
    case 'calm':
      return calm(request.key)
    case 'again': {
      const socket = held.get(request.key)
      return socket ? roundTrip(socket) : Promise.reject(new Error('NOT_HELD'))
    }
    case 'later': {
      const socket = held.get(request.key)
      return socket ? roundTrip(socket, LATER_BYTES) : Promise.reject(new Error('NOT_HELD'))
    }
    case 'stall':
      held.get(request.key)?.pause().write(question(STALL_BYTES))
      return Promise.resolve('stalled')
    case 'read': {
      const socket = held.get(request.key)
      return socket ? download(socket) : Promise.reject(new Error('NOT_HELD'))
    }
    case 'kept':
      return Promise.resolve(String(kept.length))
    case 'answer':
      for (const answer of kept.splice(0)) answer()
      return Promise.resolve('answered')
  }
}

function plain(address: string | undefined): string {
  return (address ?? '').replace(/^::ffff:/, '')
}

/** @param host the address of the TCP server */
function serve(name: string, port: number, host = '::'): Promise<string> {
  const tcp = createServer((socket) => {
    socket.on('error', () => socket.destroy())
    let bytes = 0
    socket.on('data', (data) => {
      bytes += data.length
      if (data.at(-1) !== NEWLINE) return
      const answer = `${name} ${plain(socket.remoteAddress)} ${socket.remotePort}${bytes > 2 ? ` ${bytes}` : ''}\n`
      if (bytes === LATER_BYTES) kept.push(() => socket.write(answer))
      else socket.write(bytes === STALL_BYTES ? Buffer.alloc(DOWNLOAD_BYTES) : answer)
      bytes = 0
    })
  })
  const udp = createSocket('udp6')
  udp.on('message', (data, from) => {
    const long = data.length > 2 ? ` ${data.length}` : ''
    udp.send(`${name} ${plain(from.address)} ${from.port}${long}`, from.port, from.address)
  })
  return new Promise((resolve) => {
    udp.bind(port, '::', () => tcp.listen(port, host, () => resolve('serving')))
  })
}

function question(bytes = 2): string {
  return `${'?'.repeat(bytes - 1)}\n`
}

function roundTrip(socket: Socket, bytes?: number, timeoutMs = TIMEOUT_MS): Promise<string> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('TIMEOUT')), timeoutMs)
    socket.once('data', (data) => {
      clearTimeout(timer)
      resolve(data.toString().trim())
    })
    socket.once('error', (error) => {
      clearTimeout(timer)
      reject(error)
    })
    socket.write(question(bytes))
  })
}

function download(socket: Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    let bytes = 0
    socket.once('error', reject).resume()
    socket.on('data', (data) => {
      bytes += data.length
      if (bytes === DOWNLOAD_BYTES) resolve('read')
    })
  })
}

function open(
  request: { host: string; port: number; localPort?: number; localAddress?: string },
  timeoutMs = TIMEOUT_MS,
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...request, autoSelectFamily: false })
    const timer = setTimeout(() => {
      socket.destroy()
      reject(new Error('TIMEOUT'))
    }, timeoutMs)
    socket.once('error', (error) => {
      clearTimeout(timer)
      reject(error)
    })
    socket.once('connect', () => {
      clearTimeout(timer)
      resolve(socket)
    })
  })
}

async function askTcp(request: Extract<AgentRequest, { op: 'ask' }>): Promise<string> {
  const socket = await open(request, request.timeoutMs)
  try {
    return await roundTrip(socket, request.bytes, request.timeoutMs)
  } finally {
    // With a reset, so that the port can be used again at once.
    socket.resetAndDestroy()
  }
}

async function hold(request: Extract<AgentRequest, { op: 'hold' }>): Promise<string> {
  const socket = await open(request)
  socket.on('error', () => socket.destroy())
  held.set(request.key, socket)
  return roundTrip(socket)
}

async function storm(request: Extract<AgentRequest, { op: 'storm' }>): Promise<void> {
  const told = { errors: [] as string[], asked: 0, end: undefined as (() => void) | undefined }
  storms.set(request.key, told)
  while (!told.end) {
    told.asked++
    await askTcp({ ...request, op: 'ask', protocol: 'tcp' }).catch((error: Error) => told.errors.push(codeOf(error)))
    await sleep(STORM_PAUSE_MS)
  }
  told.end()
}

async function calm(key: string): Promise<string> {
  const told = storms.get(key)
  if (!told) return 'NO_STORM'
  await new Promise<void>((resolve) => {
    told.end = resolve
  })
  return [`${told.errors.length} of ${told.asked}`, ...new Set(told.errors)].join(' ')
}

function askUdp(request: Extract<AgentRequest, { op: 'ask' }>): Promise<string> {
  const socket = createSocket(request.host.includes(':') ? 'udp6' : 'udp4')
  return new Promise<string>((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('TIMEOUT')), request.timeoutMs ?? TIMEOUT_MS)
    const fail = (error: Error) => {
      clearTimeout(timer)
      reject(error)
    }
    socket.once('error', fail)
    socket.once('message', (data) => {
      clearTimeout(timer)
      resolve(data.toString())
    })
    socket.bind(request.localPort, request.localAddress, () => {
      // Only a connected socket gets errors for refused datagrams.
      socket.connect(request.port, request.host, () =>
        socket.send(question(request.bytes), (error) => error && fail(error)),
      )
    })
  }).finally(() => socket.close())
}

for await (const line of createInterface({ input: process.stdin })) {
  const { id, ...request } = JSON.parse(line) as AgentRequest & { readonly id: number }
  void perform(request).then(
    (answer) => console.log(JSON.stringify({ id, answer })),
    (error: unknown) =>
      console.log(JSON.stringify({ id, answer: error instanceof Error ? codeOf(error) : String(error) })),
  )
}
process.exit(0)
