// The ports of a real process, from the kernel's tables. It shares this test's network, as a container on the network host does.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { listeningPorts } from '../../src/worker/docker/listening-ports.ts'

const SERVER = `
  const open = (host) => new Promise((resolve) => {
    const server = require('net').createServer().listen(0, host, () => resolve(server.address().port))
  })
  Promise.all(['0.0.0.0', undefined, '127.0.0.1', '127.0.0.11'].map(open)).then((ports) => console.log(JSON.stringify(ports)))
  process.stdin.resume().on('end', () => process.exit())`

t.test('only the listeners of a container’s own processes count, and none on loopback', async (t) => {
  const stranger = createServer().listen(0)
  t.teardown(() => stranger.close())
  const shell = spawn('sh', ['-c', '"$0" -e "$1"; true', process.execPath, SERVER])
  const [line] = await once(shell.stdout, 'data')
  const reachable = (JSON.parse(String(line)) as number[]).slice(0, 2).sort((a, b) => a - b)
  const container = { pid: shell.pid!, containerId: '' }
  t.same(await listeningPorts(container), reachable)
  t.equal(await listeningPorts({ ...container, containerId: 'another' }), undefined, 'its pid was used again')
  shell.stdin.end()
  await once(shell, 'exit')
  t.equal(await listeningPorts(container), undefined)
})
