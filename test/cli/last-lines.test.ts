import { join } from 'node:path'
import t from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import { ServedCluster } from '../support/served-cluster.ts'

t.test('the last lines of a failed task do not show its secrets', async (t) => {
  const served = await ServedCluster.start(t)
  served.access.logs = async function* () {
    yield encodeFrame(STREAM.stderr, Buffer.from('2026-01-01T00:00:00Z pw=SEKRETone111!\n'))
  }
  const stdin = `services:
  once:
    image: crash-100
    secrets: [{source: pw, target: "env:PW"}]
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
secrets: {pw: {file: ${join(t.testdir({ pw: 'SEKRETone111\n' }), 'pw')}}}`
  const { stderr } = await served.swarmctl(['stack', 'deploy', '--resolve-image=never', '-c', '-', 'shop'], { stdin })
  t.match(stderr, '  | pw=***!\n')
  t.match((await served.swarmctl(['service', 'logs', 'shop_once'])).stderr, 'SEKRETone111')
  await served.swarmctl(['user', 'create', '--role=operator', 'op'])
  const { stdout } = await served.swarmctl(['--as', 'op', 'why', 'shop_once'])
  t.notMatch(stdout, 'pw=', 'an operator gets neither the secret nor its place')
  t.match(stdout, /may show its secrets: swarmctl service logs --tail 10 \w+/)
})
