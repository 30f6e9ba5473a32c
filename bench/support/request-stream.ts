/** Sends requests to a service for a while, and counts those that are lost. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Place } from '../networks/traffic.ts'

export interface Client {
  readonly place: Place
  /** asked in turn; a name needs the place of a container */
  readonly urls: readonly string[]
  /** default 20 */
  readonly perSecond?: number
  /** how long a request waits for its answer; default ANSWER_MS */
  readonly answerMs?: number | undefined
}

export interface Requests {
  readonly sent: number
  /** the wall time at which each request was sent that did not get a whole answer with the status 200 */
  readonly lostAtMs: readonly number[]
  /** the wall time at which each of the other requests had its answer, in rising order */
  readonly answeredAtMs: readonly number[]
}

const PER_SECOND = 20
/** Long enough for a busy machine, and for two repetitions of a lost SYN. */
const ANSWER_MS = 5000
const program = join(import.meta.dirname, 'request-program.js')

export async function requestsDuring(client: Client, work: () => Promise<void>): Promise<Requests> {
  const { place, urls, perSecond = PER_SECOND, answerMs = ANSWER_MS } = client
  const [command = '', ...args] = [...place, process.execPath, program, String(perSecond), String(answerMs), ...urls]
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const nextLine = async (): Promise<string> => {
    const { value, done } = await lines.next()
    if (done) throw new Error('the program that sends the requests has ended')
    return value
  }
  try {
    await nextLine()
    await work()
  } finally {
    child.stdin.end()
  }
  return JSON.parse(await nextLine()) as Requests
}
