/** Requests like a browser's from the lab's client. wrk and h2load send them, because Node.js is slower than the proxy. */
import { join } from 'node:path'
import type { Lab } from '../../lab/lab.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'

export interface Target {
  readonly lab: Lab
  readonly address: string
  readonly scheme: 'http' | 'https'
  readonly port: number
}

interface Requests {
  /** the server name of TLS */
  readonly host: string
  readonly path: string
}

interface KeptConnections extends Requests {
  readonly clients: number
  readonly seconds: number
}

export type Load =
  | (KeptConnections & {
      readonly kind: 'http/1.1'
      /** values of the Host header, which the requests take in turn; default: `host` */
      readonly hosts?: readonly string[]
      /** between an answer and the client's next request */
      readonly pauseMs?: number
    })
  | (KeptConnections & { readonly kind: 'http/2' })
  /** each with a full handshake, and one request over HTTP/2 */
  | (Requests & { readonly kind: 'new connections'; readonly count: number })

export interface LoadResult {
  readonly answered: number
  readonly failed: number
  readonly perSecond: number
}

const HEADERS: readonly string[] = [
  'User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36',
  'Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8',
  'Accept-Encoding: gzip, deflate, br, zstd',
  'Accept-Language: en-US,en;q=0.9',
  'Cookie: session=4f9c2a7e1b6d48c3a05e7f21d9b8c6a4; theme=dark',
  'Referer: https://search.test/',
  'Sec-Fetch-Dest: document',
  'Sec-Fetch-Mode: navigate',
  'Sec-Fetch-Site: cross-site',
  'Upgrade-Insecure-Requests: 1',
]
/** 200 a second, which each proxy keeps up with. */
const ARRIVALS = ['--rate=4', '--rate-period=20ms']

export async function browserLoad({ lab, address, scheme, port }: Target, load: Load): Promise<LoadResult> {
  const request = [...HEADERS.flatMap((header) => ['-H', header]), `${scheme}://${load.host}:${port}${load.path}`]
  const run = (argv: readonly string[]): Promise<string> => must(lab.clientArgv(argv))
  const h2load = async (...options: readonly string[]): Promise<LoadResult> =>
    resultOfH2load(await run(['h2load', `--connect-to=${address}:${port}`, ...options, ...request]))
  switch (load.kind) {
    case 'http/1.1': {
      const { clients, seconds, hosts = [load.host], pauseMs = 0 } = load
      const script = join(projectRoot, 'bench/proxy/wrk-requests.lua')
      const wrk = ['wrk', '-t1', `-c${clients}`, `-d${seconds}`, '-s', script, ...request, '--', ...hosts]
      return resultOfWrk(await run(['env', `ADDRESS=${address}`, `PAUSE_MS=${pauseMs}`, ...wrk]))
    }
    case 'http/2':
      return h2load(`--clients=${load.clients}`, `--duration=${load.seconds}`)
    case 'new connections':
      return h2load(`--clients=${load.count}`, `--requests=${load.count}`, ...ARRIVALS)
  }
}

function resultOfWrk(output: string): LoadResult {
  const [answered = 0, failed = 0, elapsedUs = 0] = numbersIn(output, /^answered (\d+) failed (\d+) in (\d+) us$/m)
  return { answered, failed, perSecond: (answered * 1e6) / elapsedUs }
}

function resultOfH2load(output: string): LoadResult {
  const [perSecond = 0, answered = 0, failed = 0] = numbersIn(
    output,
    /([\d.]+) req\/s.* (\d+) succeeded, (\d+) failed/s,
  )
  return { answered, failed, perSecond }
}

function numbersIn(output: string, pattern: RegExp): readonly number[] {
  const found = pattern.exec(output)
  if (!found) throw new Error(`the load generator has printed no result: ${output}`)
  return found.slice(1).map(Number)
}
