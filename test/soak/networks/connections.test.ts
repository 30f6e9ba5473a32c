// What programs in containers expect of their connections: the host at the gateway, late answers, UDP across an update, many ports.

import { spawn } from 'node:child_process'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { must } from '../../../lab/run.ts'
import { bareLab } from '../../e2e/support/fresh-cluster.ts'
import { NetworkLab, shell } from '../../e2e/support/network-lab.ts'
import { beside, steady } from '../../e2e/support/steady.ts'

const lab = await bareLab(t)
t.setTimeout(3_600_000)
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const net = await NetworkLab.form(lab, 'worker')
const ON_N2 = '--constraint node.hostname==n2'
const TEST_MS = 900_000

t.test('a task reaches programs of its host at its default gateway, and at docker_gwbridge', async (t) => {
  t.setTimeout(TEST_MS)
  await n1.docker(['network', 'prune', '-f'], { to: 'swarmd' })
  const bridge = /inet ([\d.]+)/.exec(await shell(n1, 'ip -4 addr show docker_gwbridge'))?.[1] ?? ''
  const program = `for (const [port, host] of [[9323, '0.0.0.0'], [9324, '${bridge}']])
    require('http').createServer((_, answer) => answer.end('host')).listen(port, host)
    process.stdin.on('end', () => process.exit()).resume()`
  const [command = '', ...args] = n1.execArgv([process.execPath, '-e', program])
  const server = spawn(command, args)
  t.teardown(() => server.stdin.end())
  for (const service of ['plain', 'sealed']) {
    const [task] = await net.tasks(service)
    const gateway = /default via (\S+)/.exec((await task.exec('ip', 'route')).stdout)?.[1]
    for (const target of [gateway, bridge].flatMap((address) => [`${address}:9323`, `${address}:9324`])) {
      const answers = async () => (await task.exec('busybox', 'wget', '-qO-', `http://${target}/`)).stdout === 'host'
      t.ok(await net.until(`${target} answers`, answers), `${service} at ${target}`)
    }
    t.match(
      (await task.exec('busybox', 'wget', '-qO-', `http://${gateway}:8080/`)).stdout,
      /^hello/,
      'a published port',
    )
  }
})

t.test('a UDP sender to a host-mode port continues after an update', async (t) => {
  t.setTimeout(TEST_MS)
  const ports = '-p target=8080,published=5142,protocol=udp,mode=host -p 5143:8080'
  await net.swarmctl(`service create --name udp ${ON_N2} ${ports} hello:1`)
  const sender = steady(lab.clientArgv([]), 'udp', n2.address, 5142)
  t.teardown(sender.end)
  const first = await net.until('the first task answers', async () => sender.answerer())
  await net.swarmctl('service update --force udp')
  t.ok(await net.until('the second task answers', async () => sender.answerer() !== first))
})

t.test('501 UDP ports are published as quickly as TCP ports', async (t) => {
  t.setTimeout(TEST_MS)
  for (const protocol of ['tcp', 'udp'] as const) {
    const startMs = performance.now()
    await net.swarmctl(
      `service create -d --name many ${ON_N2} -e PORT=20500 -p 20000-20500:20000-20500/${protocol} hello:1`,
    )
    const ask =
      protocol === 'tcp' ? 'printf "GET / HTTP/1.0\\r\\n\\r\\n" | socat -t1 - TCP' : 'echo | socat -t0.3 - UDP'
    await net.until('the last port answers', async () =>
      (await lab.client(['sh', '-c', `${ask}:${n1.address}:20500`])).stdout.includes('hello'),
    )
    t.comment(`${protocol}: the last port answers after ${Math.round(performance.now() - startMs)} ms`)
    await net.cluster.reset('many')
    t.comment(`${protocol}: removed after ${Math.round(performance.now() - startMs)} ms`)
  }
  t.ok(await net.whole())
})

t.test('an answer arrives long after the request, also after the client has stopped sending', async (t) => {
  t.setTimeout(TEST_MS)
  const server = `require('net').createServer({allowHalfOpen:true},(s)=>s.on('error',()=>{}).on('data',(d)=>setTimeout(()=>s.end('answer'),d*1000))).listen(7001)`
  await net.swarmctl(`service create --name slow ${ON_N2} --network plain -p 7001:7001 hello:1 node -e ${server}`)
  const virtual = await net.swarmctl('service inspect slow')
  const [task] = await net.tasks('plain')
  const ways = [
    { prefix: await beside(task), address: /"Addr": "(10\.0\.[\d.]+)/.exec(virtual)?.[1] },
    { prefix: lab.clientArgv([]), address: n1.address },
  ]
  const asked = ways.flatMap(({ prefix, address }) =>
    ['end("70")', 'end("200")', 'write("200")'].map(async (call) => {
      const client = `const socket = require('net').connect({ host: '${address}', port: 7001, allowHalfOpen: true })
        socket.${call}; socket.on('data', (data) => process.exit(console.log(String(data)))); setTimeout(process.exit, 260000)`
      t.equal(
        await must([...prefix, process.execPath, '-e', client], { timeoutMs: TEST_MS }),
        'answer\n',
        `${call} to ${address}`,
      )
    }),
  )
  await Promise.all(asked)
})
