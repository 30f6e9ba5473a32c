// Probes targets from the network namespace of this process. No program has to listen at the target. If the target's kernel refuses
// a TCP connection, the target can be reached. If the kernel also refuses a datagram of full size, packets of that size arrive.

import { createSocket } from 'node:dgram'
import { connect, isIP } from 'node:net'
import type { ProbeResult, ProbeState } from '../../api/networks/network-check.ts'
import { errorCode } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { ProbeTarget } from './probe-plan.ts'

/** The timeout of one connection attempt. It must be below 1 s, when the kernel repeats a lost SYN packet and so hides the loss. */
const ANSWER_WITHIN_MS = 900
const BETWEEN_MS = 20
/** After this number of connection attempts without any answer, a target gets no further ones. */
const SILENT_MAX = 3
const PARALLEL = 64
/**
 * Number of datagrams that test the MTU. One is not enough: the target's kernel limits how many ICMP errors it sends per second, so even a
 * datagram that has arrived may get no answer.
 */
const DATAGRAMS = 3
const DATAGRAM_WITHIN_MS = 500
/** Bytes of the IP and UDP headers. */
const HEADERS_V4 = 28
const HEADERS_V6 = 48

export async function probe(targets: readonly ProbeTarget[], clock: Clock): Promise<readonly ProbeResult[]> {
  const results: ProbeResult[] = []
  const waiting = [...targets.entries()]
  const worker = async () => {
    for (let next = waiting.shift(); next; next = waiting.shift()) results[next[0]] = await probeOne(next[1], clock)
  }
  await Promise.all(Array.from({ length: PARALLEL }, worker))
  return results
}

async function probeOne(target: ProbeTarget, clock: Clock): Promise<ProbeResult> {
  const { host, port, count, mtu } = target
  const times: number[] = []
  let state: ProbeState = 'silent'
  let sent = 0
  for (; sent < count && (sent < SILENT_MAX || times.length > 0); sent++) {
    if (sent > 0) await sleep(clock, BETWEEN_MS)
    const startedMs = clock.nowMs()
    const came = await connectOnce(host, port, clock)
    if (came === 'open' || came === 'refused') times.push(clock.nowMs() - startedMs)
    if (RANK.indexOf(came) < RANK.indexOf(state)) state = came
  }
  times.sort((a, b) => a - b)
  return {
    ...target.subject,
    address: target.subject.kind === 'control' ? `${isIP(host) === 6 ? `[${host}]` : host}:${port}` : host,
    state,
    sent,
    answered: times.length,
    roundTripMs: Math.round((times[times.length >> 1] ?? 0) * 1000) / 1000,
    mtu,
    mtuPasses: mtu > 0 && times.length > 0 && (await passes(host, port, mtu, clock)),
  }
}

/** The states of a probe, from best to worst. A target gets the best state of all attempts. */
const RANK: readonly ProbeState[] = ['open', 'refused', 'unreachable', 'silent']

function connectOnce(host: string, port: number, clock: Clock): Promise<ProbeState> {
  return new Promise((resolve) => {
    const socket = connect({ host, port })
    const end = (state: ProbeState) => {
      timer.cancel()
      socket.destroy()
      resolve(state)
    }
    const timer = clock.setTimer(ANSWER_WITHIN_MS, () => end('silent'))
    socket.on('connect', () => end('open'))
    socket.on('error', (error) => {
      const code = errorCode(error)
      end(
        code === 'ECONNREFUSED' || code === 'ECONNRESET' ? 'refused' : code === 'ETIMEDOUT' ? 'silent' : 'unreachable',
      )
    })
  })
}

async function passes(host: string, port: number, mtu: number, clock: Clock): Promise<boolean> {
  for (let sent = 0; sent < DATAGRAMS; sent++) if (await sendOnce(host, port, mtu, clock)) return true
  return false
}

/**
 * Sends a datagram that makes a packet of `mtu` bytes, and returns whether an answer came. Linux forbids
 * routers to fragment the packet, so it arrives only if all links have this MTU.
 */
function sendOnce(host: string, port: number, mtu: number, clock: Clock): Promise<boolean> {
  const family = isIP(host) === 6 ? 'udp6' : 'udp4'
  return new Promise((resolve) => {
    const socket = createSocket(family)
    const end = (answered: boolean) => {
      timer.cancel()
      socket.close()
      resolve(answered)
    }
    const timer = clock.setTimer(DATAGRAM_WITHIN_MS, () => end(false))
    socket.on('error', (error) => end(errorCode(error) === 'ECONNREFUSED'))
    socket.on('message', () => end(true))
    socket.connect(port, host, () => socket.send(new Uint8Array(mtu - (family === 'udp6' ? HEADERS_V6 : HEADERS_V4))))
  })
}
