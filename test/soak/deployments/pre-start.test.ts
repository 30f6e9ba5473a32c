// `pre_start` with real containers: the steps find the service's volume among three nodes, get no traffic, and outlast their leader.

import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { RunResult } from '../../../lab/run.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t)
const lab = new VolumeLab(cluster)
const VOLUME = 'hooks_db-1'

/** The step notes its version in the volume, and then runs `rest`. */
function file(version: string, rest = 'true', timeout = '5m'): string {
  const note = 'echo $$WHO $$VERSION $$(cat /etc/greeting) >>/data/runs; echo output of $$VERSION'
  return `services:
  db:
    image: busybox
    command: [sleep, '9999']
    init: true
    environment: {VERSION: ${version}, WHO: '{{.Service.Name}}.{{.Task.Slot}}'}
    configs: [{source: greeting, target: /etc/greeting}]
    volumes: ['data:/data']
    deploy: {update_config: {monitor: 1s}}
    pre_start:
      - {command: [sh, -c, '${note}; ${rest}'], x-timeout: ${timeout}}
      - {command: [sh, -c, 'echo second >>/data/runs']}
configs: {greeting: {content: hello}}
volumes: {data: {name: '{{.Service.Name}}-{{.Task.Slot}}', labels: {io.swarmctl.writers: any, io.swarmctl.copies: '1'}}}`
}

function deploy(text: string, ...flags: string[]): Promise<RunResult> {
  const words = ['stack', 'deploy', '--resolve-image=never', ...flags, '-c', '-', 'hooks']
  return lab.manager.swarmctl(words, { input: Buffer.from(text), timeoutMs: 600_000 })
}

async function holder(): Promise<LabHost> {
  return lab.host((await lab.volume(VOLUME)).Node)
}

async function runs(): Promise<string> {
  const host = await holder()
  return shell(host, `cat ${volumeDirectory(host, VOLUME)}/runs`)
}

/** Moves the volume to another node that does not lead. */
async function moveToFollower(): Promise<LabHost> {
  const [leader, present] = [await cluster.leader(lab.manager), await holder()]
  const target = cluster.lab.hosts.find((host) => host !== present && host !== leader)!
  await lab.swarmctl(`volume move ${VOLUME} ${target.name}`)
  await lab.runningOn('hooks_db', target)
  return target
}

const untilRun = (version: string) => lab.until(`the step of ${version}`, async () => (await runs()).includes(version))
const services = async (): Promise<string> => lab.swarmctl('service ls --format {{.Name}}')
const UNTIL_TOLD = 'until rm /data/go; do sleep 1; done 2>/dev/null'
const FIRST = 'hooks_db.1 v1 hello\nsecond\n'

t.test('a new service starts on what its steps have written, and they leave nothing behind', async (t) => {
  t.setTimeout(1_200_000)
  t.match(await deploy(file('v1')), { code: 0 })
  t.equal(await lab.swarmctl('exec hooks_db.1 -- cat /data/runs'), FIRST)
  t.equal(await services(), 'hooks_db\n')
  const volumes = await Promise.all(
    cluster.lab.hosts.map((host) => host.docker(['volume', 'ls', '-q', '-f', 'name=hooks'])),
  )
  t.equal(volumes.map(({ stdout }) => stdout).join(''), `${VOLUME}\n`)
  t.match(await deploy(file('v1')), { code: 0 })
  t.equal(await runs(), FIRST)
})

t.test(
  'a step follows the moved volume, has not the service’s name, and runs once although the leader dies',
  async (t) => {
    t.setTimeout(1_200_000)
    const host = await moveToFollower()
    const leader = await cluster.leader()
    lab.manager = host
    const addresses = (): Promise<string> =>
      lab.swarmctl(
        'exec hooks_db.1 -- sh -c',
        'for name in db tasks.db tasks.hooks_db; do nslookup -type=a $name. | grep ^Address; done',
      )
    const before = await addresses()
    const deployment = deploy(file('v2', UNTIL_TOLD))
    await untilRun('v2')
    t.equal(await addresses(), before)
    t.equal(await lab.swarmctl('exec hooks_db.1 -- sh -c', 'echo $VERSION'), 'v1\n')
    await leader.killSwarmd()
    await shell(host, `touch ${volumeDirectory(host, VOLUME)}/go`)
    t.match(await deployment, { code: 0 })
    t.equal(await lab.swarmctl('exec hooks_db.1 -- cat /data/runs'), `${FIRST}hooks_db.1 v2 hello\nsecond\n`)
    await leader.startSwarmd()
  },
)

t.test('a step that fails or takes too long shows its last lines, and the old task stays', async (t) => {
  t.setTimeout(1_200_000)
  const { ID } = await lab.runningOn('hooks_db', await holder())
  t.match(await deploy(file('v3', 'exit 7'), '--rollback-on-failure'), {
    code: 1,
    stderr: /pre_start step 1 has failed: task: non-zero exit \(7\).*output of v3/s,
  })
  t.match(await deploy(file('v4', 'sleep 999', '30s')), {
    code: 1,
    stderr: /pre_start step 1 has not ended within 30s.*output of v4/s,
  })
  t.equal((await lab.runningOn('hooks_db', await holder())).ID, ID)
  t.match(await runs(), /second\nhooks_db.1 v3 hello\nhooks_db.1 v4 hello\n$/)
})

t.test(
  'a step whose node loses power has an unknown outcome, and the next release goes on after its return',
  async (t) => {
    t.setTimeout(1_200_000)
    const host = await holder()
    lab.manager = cluster.lab.hosts.find((other) => other !== host)!
    const deployment = deploy(file('v5', UNTIL_TOLD))
    await untilRun('v5')
    await host.powerOff()
    t.match(await deployment, { code: 1, stderr: `has lost its node ${host.name}, so its outcome is unknown` })
    await host.boot()
    t.match(await deploy(file('v6')), { code: 0 })
    t.match(await lab.swarmctl('exec hooks_db.1 -- cat /data/runs'), /v4 hello\n.* v5 hello\n.* v6 hello\nsecond\n$/)
    t.equal(await services(), 'hooks_db\n')
    await lab.swarmctl('stack rm --volumes hooks')
  },
)
