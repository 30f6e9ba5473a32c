// The example of docs/guides/monitoring.md with a real Prometheus: it reaches every node, and the alerts for missing replicas, a crash loop and
// a dead node fire and end.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

const DEADLINE_MS = 900_000
/** Prometheus learns something new only every 15 s. */
const ASK_EVERY_MS = 2_000
const WEB_ADDRESS = '127.0.0.1:9090'
const prometheus = fromConda('prometheus')
const options = { skip: !prometheus && 'run "scripts/deps.sh --soak"', timeout: 2 * DEADLINE_MS }

t.setTimeout(2 * DEADLINE_MS)
t.test('the alerts for missing replicas, a crash loop and a dead node fire and end', options, async (t) => {
  const name = 'e2ealerts'
  const dir = defaultLabDir(name)
  const folder = mkdtempSync(join(projectRoot, `.build/${name}-`))
  t.teardown(() => Lab.down({ name, dir }))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const lab = await Lab.up({ name, dir, managers: 3, workers: 0 })
  const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]

  // The page's nodes become those of the lab.
  const page = readFileSync(join(projectRoot, 'docs/guides/monitoring.md'), 'utf8')
  const listens = /^swarmd --metrics-addr (\S+)/m.exec(page)?.[1] ?? ''
  const example = /```yaml\n(# prometheus\.yml.*?)```/s.exec(page)?.[1] ?? ''
  const settings = example
    .replace('10.0.0.1', n1.address)
    .replace('10.0.0.2', n2.address)
    .replace('10.0.0.3', n3.address)
  writeFileSync(join(folder, 'prometheus.yml'), settings)
  copyFileSync(join(projectRoot, 'docs/observability/alerts.yml'), join(folder, 'alerts.yml'))
  for (const host of lab.hosts)
    await host.restartSwarmd({ args: [`--metrics-addr=${listens.replace('10.0.0.1', host.address)}`] })
  const cluster = await Cluster.form(lab)

  const flags = [
    `--config.file=${folder}/prometheus.yml`,
    `--storage.tsdb.path=${folder}/data`,
    `--web.listen-address=${WEB_ADDRESS}`,
  ]
  const [program = '', ...args] = n1.execArgv([prometheus ?? '', ...flags])
  // It ends with its host.
  await once(spawn(program, args, { stdio: 'ignore' }), 'spawn')
  const query = async (expression: string): Promise<readonly Readonly<Record<string, string>>[]> => {
    const url = `http://${WEB_ADDRESS}/api/v1/query`
    const { code, stdout } = await n1.exec(['curl', '-sf', '-m', '10', '--data-urlencode', `query=${expression}`, url])
    if (code !== 0) return []
    const { data } = JSON.parse(stdout) as { data: { result: { metric: Record<string, string> }[] } }
    return data.result.map(({ metric }) => metric)
  }
  const until = (expression: string) =>
    waitFor(expression, async () => (await delay(ASK_EVERY_MS).then(() => query(expression))).length > 0, DEADLINE_MS)
  const alerts = [
    'ALERTS{alertname="SwarmCrashLoop",object="crashing",severity="critical",alertstate="firing"}',
    'ALERTS{alertname="SwarmReplicasMissing",object="pinned",severity="critical",alertstate="firing"}',
    'ALERTS{alertname="SwarmNodeDown",node="n2",alertstate="firing"}',
  ]
  const any = 'ALERTS{alertname=~"SwarmCrashLoop|SwarmReplicasMissing|SwarmNodeDown"}'
  const service = (...words: string[]) => cluster.swarmctl(n1, 'service', ...words)
  const create = (named: string, host: string, ...rest: string[]) =>
    service('create', '-d', '--no-resolve-image', `--name=${named}`, `--constraint=node.hostname==${host}`, ...rest)

  await create('pinned', 'n2', 'busybox:latest')
  await until('sum(up) == 3 and max(swarmctl_service_replicas_running{service="pinned"}) == 1')
  t.same(await query(any), [], 'all nodes are scraped, and no alert comes without a fault')

  await create('crashing', 'n1', '--restart-delay=1s', 'busybox:latest', 'sh', '-c', 'exit 3')
  await n2.powerOff()
  for (const alert of alerts) await until(alert)
  await until('max(increase(swarmctl_service_task_failures_total{service="crashing"}[10m])) >= 1')
  t.pass('the three alerts fire')

  await n2.boot()
  await service('update', '-d', '--args=sleep 86400', 'crashing')
  await until(
    `absent(${any}) and on () sum(up) == 3 and on () sum(max by (service) (swarmctl_service_replicas_running)) == 2`,
  )
  t.pass('they end')
})
