// Load on the Caddy of `realProxy`, for the benches that need no lab.

import assert from 'node:assert'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, get } from 'node:https'
import { WEB_ROOT } from '../../test/support/label-sites.ts'
import type { RealProxy } from '../../test/support/real-proxy.ts'

export interface LoadCost {
  readonly caddyUs: number
  readonly elapsedMs: number
}

const CLIENTS = 8
const TICK_US = 10_000

/** Sends `requests` over HTTPS with keep-alive, and returns what they cost together. Each must get the status 200. */
export async function proxyLoad({ pid, tasks }: RealProxy, url: string, requests: number): Promise<LoadCost> {
  const { host, pathname } = new URL(url)
  const agent = new Agent({ keepAlive: true, ca: WEB_ROOT.certPem, servername: host })
  const headers = { host, 'user-agent': 'x'.repeat(110), referer: `https://${host}/page` }
  let left = requests
  const client = async (): Promise<void> => {
    while (left-- > 0) {
      const sent = get(`https://127.0.0.1${pathname}`, { agent, headers })
      const [answer] = (await once(sent, 'response')) as [IncomingMessage]
      assert.equal(answer.statusCode, 200)
      await once(answer.resume(), 'end')
    }
  }
  const [beforeUs, startMs] = [cpuUs(pid), performance.now()]
  await Promise.all(Array.from({ length: CLIENTS }, client))
  agent.destroy()
  tasks.received.length = 0
  return { caddyUs: cpuUs(pid) - beforeUs, elapsedMs: performance.now() - startMs }
}

function cpuUs(pid: number): number {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15)
  return (Number(user) + Number(system)) * TICK_US
}
