// What the real HAProxy refuses: requests over a limit, bodies that are too large, and wrong passwords.
// Needs: gtlsclient

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { request, type ServerResponse } from 'node:http'
import { connect } from 'node:http2'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { ANN } from '../support/htpasswd.ts'
import { own } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { type Asked, ask, open, realProxy } from '../support/real-proxy.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { login, routed } from './support/label-cases.ts'

enterOwnNetwork()
t.setTimeout(300_000)

/** The password is "open". One hash of the cost 14 takes longer than HAProxy lets a thread work. */
const SLOW = {
  12: 'bea:$2b$12$abcdefghijklmnopqrstuuW/b8AnClFByTGAQ80kpQdAf.c2B6i8u',
  14: 'cid:$2b$14$abcdefghijklmnopqrstuu.cwmq1WFWmkNQ0BgiFDt0dR7VHGvG.W',
} as const
const FRONT = '127.0.1.1'

const { tasks, serve, stopWorker, restartWorker } = await realProxy(t)
await tasks.start('web')
const held: ServerResponse[] = []
await tasks.start('slow', (_, response) => {
  held.push(response)
  response.flushHeaders()
})

async function statuses(count: number, url: string, asked?: Asked): Promise<string> {
  const found: number[] = []
  while (found.length < count) found.push((await ask(url, asked)).status)
  return found.join()
}

/** What the two programs in Perl have used so far, in ticks. Only the one for passwords can use much. */
function hashingTicks(): number {
  const stats = readdirSync('/proc').flatMap((pid) =>
    /^\d+$/.test(pid) ? readFileSync(`/proc/${pid}/stat`, 'utf8') : [],
  )
  return stats.filter((stat) => stat.includes('(perl)')).reduce((sum, stat) => sum + Number(stat.split(' ')[13]), 0)
}

quickTest('each client has its own rate for all routes of a service, also behind a trusted proxy', async (t) => {
  const web = own('http://a.test,http://b.test', { 'rate-limit': '3/h', cors: '*' })
  await serve({ web }, { cluster: { 'io.swarmctl.http.trusted-proxies': FRONT } })
  t.equal(await statuses(2, 'http://a.test'), '200,200')
  t.equal(await statuses(2, 'http://b.test', { headers: { 'x-forwarded-for': '192.0.2.9' } }), '200,429')
  t.match(await ask('http://a.test'), { headers: { 'retry-after': /^1\d{3}$/, 'access-control-allow-origin': '*' } })
  const behind = (client: string): Asked => ({ from: FRONT, headers: { 'x-forwarded-for': client } })
  t.equal(await statuses(4, 'http://a.test', behind('2001:db8::1')), '200,200,200,429')
  t.equal(await statuses(1, 'http://a.test', behind('2001:db8::2')), '429', 'the same IPv6 network')
  t.equal(await statuses(1, 'http://a.test', behind('2001:db8:0:1::1')), '200')
})

quickTest('a rate also counts wrong passwords, whatever the order of the middlewares', async (t) => {
  const limit = { 'ratelimit.average': '2', 'ratelimit.period': '1h', 'ratelimit.burst': '2' }
  await serve({ web: routed('c', { 'basicauth.users': ANN }, limit) })
  t.equal(await statuses(3, 'https://c.test', login('ann:shut')), '401,401,429')
})

quickTest('a request counts as concurrent until its answer ends', async (t) => {
  await serve({ slow: own('http://a.test', { 'max-concurrent': '2' }) })
  const status = async (from?: string) => (await open('http://a.test', { ...(from && { from }) })).resume().statusCode
  t.same([await status(), await status(), await status(), await status('127.0.0.9')], [200, 200, 429, 200])
  for (const response of held.splice(0)) response.end()
  while ((await status()) === 429) await sleep(10)
  t.equal(held.length, 1)
  held.pop()?.end()
})

quickTest('a body without a length is cut off at the limit, over HTTP/1.1 and HTTP/2', async (t) => {
  await serve({ web: own('http://a.test', { 'max-body': '1000' }) })
  const chunked = async (size: number): Promise<unknown> => {
    const sent = request('http://127.0.0.1', { method: 'POST', headers: { host: 'a.test' }, agent: false })
    sent.on('error', () => {}).write('x'.repeat(size - 1))
    return (await once(sent.end('x'), 'response'))[0].resume().statusCode
  }
  const session = connect('http://127.0.0.1')
  t.teardown(() => session.destroy())
  const streamed = async (size: number): Promise<unknown> => {
    const stream = session.request({ ':authority': 'a.test', ':method': 'POST' }).on('error', () => {})
    return (await once(stream.end('x'.repeat(size)).resume(), 'response'))[0][':status']
  }
  for (const send of [chunked, streamed]) t.same([await send(1_000), await send(1_001)], [200, 413])
  t.notOk(tasks.received.some(({ body }) => body.length > 1_000))
})

quickTest('the limit of a body holds over HTTP/3', async (t) => {
  await serve({ web: own('a.test', { 'max-body': '1m' }) })
  tasks.addresses.set('a.test', ['127.0.0.1'])
  const upload = (size: number): Promise<string> => {
    writeFileSync('/run/body', Buffer.alloc(size))
    const options = ['--no-quic-dump', '--no-http-dump', '--exit-on-all-streams-close', '-m', 'POST', '-d', '/run/body']
    return text(spawn('gtlsclient', [...options, 'a.test', '443', 'https://a.test/']).stderr)
  }
  t.match(await upload(100_000), '[:status: 200]')
  t.match(await upload(1_100_000), '[:status: 413]')
})

quickTest('a password counts only for the hash that it has matched, and bcrypt needs no swarmd', async (t) => {
  const other = ANN.replace(/.$/, 'b')
  await serve({ web: { ...routed('a', { 'basicauth.users': ANN }), ...routed('b', { 'basicauth.users': other }) } })
  await stopWorker()
  t.equal(await statuses(4, 'https://a.test', login('ann:open')), '200,200,200,200')
  for (const wrong of ['ann:shut', 'ann:open\0', 'eve:open', 'ann:'])
    t.equal(await statuses(1, 'https://a.test', login(wrong)), '401', wrong)
  t.equal(await statuses(4, 'https://b.test', login('ann:open')), '401,401,401,401')
  await restartWorker()
  await serve({ web: routed('a', { 'basicauth.users': other }) })
  t.equal(await statuses(4, 'https://a.test', login('ann:open')), '401,401,401,401')
})

soakTest('a right password is hashed once for each thread, also with the highest cost', async (t) => {
  await serve({ web: routed('a', { 'basicauth.users': SLOW[14] }) })
  const before = hashingTicks()
  t.equal(await statuses(1, 'https://a.test', login('cid:open')), '200')
  const one = hashingTicks() - before
  const threads = readdirSync('/sys/devices/system/cpu').filter((name) => /^cpu\d+$/.test(name)).length
  const page = await Promise.all(Array.from({ length: 10 * threads }, () => ask('https://a.test', login('cid:open'))))
  t.same([...new Set(page.map(({ status }) => status))], [200])
  t.ok(hashingTicks() - before < 3 * threads * one)
})

soakTest('other sites and their logins overtake a flood of wrong passwords', async (t) => {
  const logins = {
    ...routed('a', { 'basicauth.users': SLOW[12] }),
    ...routed('b', { 'basicauth.users': ANN.replace('ann', 'ada') }),
  }
  await serve({ web: { ...logins, ...routed('open') } })
  let answered = 0
  const flood = Array.from({ length: 60 }, (_, at) =>
    ask('https://a.test', { ...login(`bea:${at}`), from: `127.0.3.${at + 1}` }).finally(() => answered++),
  )
  await Promise.any(flood)
  t.equal(await statuses(1, 'https://b.test', login('ada:shut')), '401')
  t.equal(await statuses(20, 'https://open.test'), Array(20).fill(200).join())
  t.ok(answered < 30, `${answered} of the flood's requests came first`)
  t.notOk((await Promise.all(flood)).some(({ status }) => status !== 401 && status !== 429))
})
