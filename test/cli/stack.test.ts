// The stack commands with swarmd's API and a real store. No orchestrator runs, so the tests create the tasks.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the compose files' variables

import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import type { Service, Task } from '../../src/api/objects.ts'
import type { TaskState, UpdateStatus } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { compareText } from '../../src/lib/text/compare-text.ts'
import { ask } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { asDockerEngine } from '../support/as-docker-engine.ts'
import { aService, aTask, statusOf } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'
import { quickOrFull } from '../support/soak.ts'
import { type Ran, swarmctl } from './compose-run.ts'

type Test = Pick<typeof t, 'teardown'>

async function serve(test: Test, isManager = true) {
  const { folder, socket, cluster } = await serveApi(test)
  if (isManager) await ask(socket, 'POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:2377' } })
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  const write = (name: string, text: string) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  return {
    folder,
    socket,
    cluster,
    write,
    withoutReleases: async () => {
      environment.DOCKER_HOST = await asDockerEngine(test, socket)
    },
    service: (name: string) => cluster.store.byName('service', name)!,
    stack: (words: readonly string[], stdin = '', more: Readonly<Record<string, string>> = {}) =>
      swarmctl(['stack', ...words], { ...environment, ...more }, stdin),
    /** Deploys `text` with --detach. */
    deploy: (text: string, ...flags: readonly string[]) =>
      swarmctl(['stack', 'deploy', '-d', '--resolve-image', 'never', ...flags, '-c', '-', 'st'], environment, text),
  }
}

type Served = Awaited<ReturnType<typeof serve>>

function addTask({ cluster }: Served, service: Service, state: TaskState, over: Partial<Task> = {}): void {
  const task = aTask(`task${cluster.store.list('task').length}`.padEnd(25, '0'), service.id, {
    serviceName: service.spec.Name ?? '',
    serviceLabels: service.spec.Labels ?? {},
    spec: service.spec.TaskTemplate ?? {},
    specVersion: service.specVersion,
    nodeId: NODE_ID,
    status: statusOf(state),
    ...over,
  })
  cluster.apply([{ kind: 'create', object: task }])
}

function setUpdateStatus({ cluster }: Served, service: Service, status: UpdateStatus): void {
  const updateStatus = { StartedAt: '2026-01-01T00:00:00Z', ...status }
  cluster.apply([{ kind: 'update', object: { ...service, updateStatus }, expectedVersion: service.meta.version }])
}

function outgrowReleases({ cluster }: Served): void {
  const services = Array.from({ length: LIMITS.releaseServices }, (_, at) =>
    aService(`filler${at}`, { spec: { Name: `st_filler${at}`, Labels: { [STACK_LABEL]: 'st' } } }),
  )
  cluster.apply(services.map((object) => ({ kind: 'create', object })))
}

const WEB = 'services:\n  web: {image: nginx:1, deploy: {update_config: {monitor: 1ms}}}\n'

t.test('a stack is deployed in docker’s order, and a second deployment changes nothing', async (t) => {
  const served = await serve(t)
  served.write('s.txt', 'secret')
  const file = served.write(
    'stack.yml',
    `services:
  web: {image: "nginx:1", secrets: [s], configs: [c], networks: [front]}
  api: {image: "api:1", networks: [front, back]}
networks: {front: , back: , unused: }
secrets: {s: {file: ./s.txt}}
configs: {c: {file: s.txt}}
`,
  )
  const deploy = () => served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', file, 'st'])
  const first = await deploy()
  t.equal(first.exitCode, 0, first.stderr)
  t.equal(
    first.stdout,
    [
      ...['Creating network st_back', 'Creating network st_front', 'Creating secret st_s', 'Creating config st_c'],
      ...['Creating service st_api', 'Creating service st_web', 'Release 1 of stack st is under way', ''],
    ].join('\n'),
  )
  const web = served.service('st_web')
  t.match(web.spec.TaskTemplate?.ContainerSpec?.Secrets?.[0], { SecretName: 'st_s', SecretID: /^.{25}$/ })
  const second = await deploy()
  t.equal(
    second.stdout,
    `Updating service st_api (id: ${served.service('st_api').id})\nUpdating service st_web (id: ${web.id})\nStack st is unchanged since release 1\nRelease 1 of stack st is under way\n`,
  )
  t.same(served.service('st_web').spec, web.spec, 'no task will be restarted')
})

t.test('a deployment keeps the effect of service update --force and the digest of the image', async (t) => {
  const served = await serve(t)
  await served.deploy('services: {web: {image: "nginx:1"}}')
  const before = served.service('st_web')
  const pinned = `nginx:1@sha256:${'a'.repeat(64)}`
  const template = before.spec.TaskTemplate ?? {}
  const spec = {
    ...before.spec,
    TaskTemplate: { ...template, ForceUpdate: 7, ContainerSpec: { ...template.ContainerSpec, Image: pinned } },
  }
  served.cluster.apply([{ kind: 'update', object: { ...before, spec }, expectedVersion: before.meta.version }])
  await served.deploy('services: {web: {image: "nginx:1", hostname: new}}')
  const after = served.service('st_web').spec.TaskTemplate
  t.match(after, { ForceUpdate: 7, ContainerSpec: { Image: pinned, Hostname: 'new' } })
  await served.deploy('services: {web: {image: "nginx:2"}}')
  t.equal(served.service('st_web').spec.TaskTemplate?.ContainerSpec?.Image, 'nginx:2')
})

t.test('--prune removes only services of this stack that the file no longer has', async (t) => {
  const served = await serve(t)
  await served.deploy('services: {a: {image: x}, b: {image: x}}')
  await served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', '-', 'other'], 'services: {a: {image: x}}')
  const pruned = await served.deploy('services: {b: {image: x}}', '--prune')
  t.match(pruned.stdout, /^Removing service st_a\nUpdating service st_b /)
  const names = () => new Set(served.cluster.store.list('service').map(({ spec }) => spec.Name ?? ''))
  t.same(names(), new Set(['other_a', 'st_a', 'st_b']), 'not while the other service does not run')
  await served.withoutReleases()
  await served.deploy('services: {b: {image: x}}', '--prune')
  t.same(names(), new Set(['other_a', 'st_b']))
})

t.test('an invalid stack is refused before the first change', async (t) => {
  const served = await serve(t)
  const refused = async (text: string, message: RegExp, flags: readonly string[] = []) => {
    const ran = await served.deploy(text, ...flags)
    t.equal(ran.exitCode, 1, String(message))
    t.match(ran.stderr, message)
    t.same([served.cluster.store.list('service'), served.cluster.store.list('network')], [[], []])
  }
  const external = 'services: {web: {image: x, networks: [out]}}\nnetworks: {out: {external: true}}\n'
  await refused(external, /^network "out" is declared as external, but could not be found\. You need to create/)
  await refused(
    external.replace('external: true', 'external: true, name: bridge2'),
    /network "bridge2" is declared as external/,
  )
  await refused('services: {web: {image: x}}', /^invalid option sometimes for flag --resolve-image$/m, [
    '--resolve-image=sometimes',
  ])
  await refused(
    'services:\n  web: {image: x, volumes: ["data:/b"]}',
    /^stdin:2:29: service web: undefined volume "data"$/m,
  )
  t.match((await served.stack(['deploy', 'st'])).stderr, /specify a Compose file \(with --compose-file\)/)
  t.match(
    (await served.stack(['deploy', '-c', '/none.yml', 'st'])).stderr,
    /open \/none\.yml: no such file or directory/,
  )
  t.match((await served.stack(['deploy', '-c', '-', ' '], WEB)).stderr, /invalid stack name: " "/)
  const outside = await serve(t, false)
  const ran = await outside.deploy(WEB)
  t.match(ran.stderr, /^this node is not a swarm manager\. Use "swarmctl swarm init" or "swarmctl swarm join"/)
})

t.test('a secret with new contents replaces the old one, which stays while a rollback needs it', async (t) => {
  const served = await serve(t)
  const text = 'services: {web: {image: x, secrets: [s]}, api: {image: x}}\nsecrets: {s: {file: s.txt}}\n'
  const file = served.write('stack.yml', text)
  const secrets = () => served.cluster.store.list('secret').map(({ spec }) => spec.Name ?? '')
  const used = () => served.service('st_web').spec.TaskTemplate?.ContainerSpec?.Secrets ?? []
  const deploy = async (contents: string) => {
    served.write('s.txt', contents)
    const ran = await served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', file, 'st'])
    t.equal(ran.exitCode, 0, ran.stderr)
    return ran.stdout
  }
  await deploy('one')
  t.match(
    await deploy('two'),
    /^Creating secret st_s\.2 \(in place of st_s, whose contents differ\)\nUpdating service st_api/,
  )
  t.same(secrets().toSorted(compareText), ['st_s', 'st_s.2'])
  const labels = served.cluster.store.byName('secret', 'st_s.2')?.spec.Labels
  t.match(labels, { 'io.swarmctl.version-of': 'st_s' })
  t.match(used(), [
    { SecretName: 'st_s.2', SecretID: served.cluster.store.byName('secret', 'st_s.2')?.id, File: { Name: 's' } },
  ])
  t.notMatch(await deploy('two'), /secret/, 'no other contents, no other secret')
  t.notMatch(await deploy('three'), 'Removing', 'release 1 needs the first one')
  await ask(served.socket, 'DELETE', '/swarmd/stacks/st/releases')
  outgrowReleases(served)
  t.match(await deploy('three'), /\nRemoving secret st_s\n$/, 'without releases, only the previous spec counts')
  t.same(secrets().toSorted(compareText), ['st_s.2', 'st_s.3'])
  await deploy('two')
  t.match(used(), [{ SecretName: 'st_s.2' }], 'what is there already serves again')
})

t.test(
  'without releases, --prune removes the stack’s unused networks, secrets and configs, but no others',
  async (t) => {
    const served = await serve(t)
    await served.withoutReleases()
    served.write('s.txt', 'x')
    const all = `services: {a: {image: x, networks: [n, m], secrets: [s], configs: [c]}}
networks: {n: , m: }
secrets: {s: {file: ${served.folder}/s.txt}}
configs: {c: {file: ${served.folder}/s.txt}}
`
    await served.deploy(all)
    const pruned = await served.deploy('services: {a: {image: x, networks: [n]}}\nnetworks: {n: }\n', '--prune')
    t.match(pruned.stdout, /^Updating service st_a [\s\S]*Removing network st_m\n$/)
    t.same(
      served.cluster.store
        .list('network')
        .filter(({ spec }) => !spec.Ingress)
        .map(({ spec }) => spec.Name),
      ['st_n'],
    )
    t.same(served.cluster.store.list('secret').length, 1, 'a rollback would need it')
    const again = await served.deploy('services: {a: {image: y, networks: [n]}}\nnetworks: {n: }\n', '--prune')
    t.match(again.stdout, /Removing secret st_s\nRemoving config st_c\n$/)
  },
)

t.test('a plan shows the steps of a deployment and changes nothing', async (t) => {
  const served = await serve(t)
  const plan = (text: string, ...flags: readonly string[]) =>
    served.stack(['plan', '--resolve-image', 'never', ...flags, '-c', '-', 'st'], text)
  const first =
    'services:\n  web: {image: "nginx:1", environment: {A: "1", B: "2"}, deploy: {replicas: 2}}\n  old: {image: x}\n'
  const fresh = await plan(first)
  t.equal(fresh.exitCode, 2)
  t.match(
    fresh.stdout,
    /^Stack st, compared with the cluster\n\n\+ network st_default\n\+ service st_old\n\+ service st_web\n\n3 to create, /,
  )
  t.same(served.cluster.store.list('service'), [])
  await served.deploy(first)
  const web = served.service('st_web')
  const endpoint = { spec: web.spec.EndpointSpec ?? {}, ports: [], virtualIps: [] }
  addTask(served, web, 'running', { desiredState: 'running', slot: 1, endpoint })
  addTask(served, web, 'running', { desiredState: 'running', slot: 2, endpoint })
  const same = await plan(first)
  t.match([same.exitCode, same.stdout], [0, /: nothing to do\.\nRelease 1 is running with these specs\.\n$/])
  t.equal((await plan(first, '-q')).stdout, '')

  const second = 'services:\n  web: {image: "nginx:2", environment: {A: "3", C: "4"}, deploy: {replicas: 2}}\n'
  const changed = await plan(second, '--prune')
  t.equal(changed.exitCode, 2)
  t.equal(
    changed.stdout.split('\n').slice(2).join('\n'),
    `~ service st_web  replaces 2 tasks
    ~ Labels["com.docker.stack.image"]: nginx:1 → nginx:2
    ~ TaskTemplate.ContainerSpec.Image: nginx:1 → nginx:2
    ~ TaskTemplate.ContainerSpec.Env[A]: 1 → 3
    - TaskTemplate.ContainerSpec.Env[B]: 2
    + TaskTemplate.ContainerSpec.Env[C]: 4
- service st_old  stops 0 tasks; is removed last, when all other services have converged

0 to create, 1 to change (2 tasks replaced), 1 to remove (0 tasks stopped), 1 as they are.
Release 1 is running, and would be overtaken.
`,
  )
  const json = JSON.parse((await plan(second, '--format', 'json')).stdout) as {
    Stack: string
    Actions: { Action: string }[]
  }
  t.match(json, { Stack: 'st', Actions: [{ Action: 'none' }, { Action: 'update' }] })
  const scaled = await plan(first.replace('replicas: 2', 'replicas: 5'))
  t.match(scaled.stdout, /~ service st_web {2}restarts nothing\n {4}~ Mode\.Replicated\.Replicas: 2 → 5\n/)
  t.match(await plan('services: {web: {image: x, secrets: [s]}}\nsecrets: {s: {external: true}}\n'), {
    exitCode: 1,
    stderr: 'service st_web: secret not found: s\n',
  })
  t.match(await plan(`${first}networks: {default: {attachable: true}}\n`), {
    exitCode: 0,
    stdout: /! network st_default {2}differs and stays as it is: networks cannot be changed\n {4}\+ Attachable: true\n/,
  })
})

t.test('a saved plan is applied unchanged, or refused if the cluster has changed', async (t) => {
  const served = await serve(t)
  served.write('s.txt', 'secret')
  const file = join(served.folder, 'plan.json')
  const compose = served.write(
    'stack.yml',
    'services: {web: {image: "nginx:1", secrets: [s]}}\nsecrets: {s: {file: s.txt}}\n',
  )
  const make = () => served.stack(['plan', '-q', '--resolve-image', 'never', '--out', file, '-c', compose, 'st'])
  t.equal((await make()).exitCode, 2)
  t.equal(statSync(file).mode & 0o777, 0o600)
  const text = readFileSync(file, 'utf8')
  t.notMatch(text, Buffer.from('secret').toString('base64'), 'no contents of secrets')
  t.match(text, createHash('sha256').update('secret').digest('hex'), 'but what they are known by')
  served.write('s.txt', 'other')
  const deploy = (...words: readonly string[]) => served.stack(['deploy', '-d', '--plan', file, ...words])
  t.match(await deploy('other'), { exitCode: 1, stderr: 'the plan is for stack st: leave out other\n' })
  t.match(await deploy('-c', compose, '--prune'), { exitCode: 1, stderr: /^--prune cannot be combined with --plan/ })
  t.match(await deploy('--env-file', compose), { exitCode: 1, stderr: /^--env-file cannot be combined with --plan/ })
  t.match(await deploy(), {
    exitCode: 1,
    stderr:
      'the plan creates secrets (st_s), but a plan does not store their contents: name the Compose files again with --compose-file. Nothing was changed.\n',
  })
  t.match(await deploy('-c', compose), {
    exitCode: 1,
    stderr: 'secret st_s has changed since the plan was made. Nothing was changed.\n',
  })
  const without = served.write('without.yml', 'services: {web: {image: "nginx:1"}}\n')
  t.match(await deploy('-c', without), {
    exitCode: 1,
    stderr: 'secret st_s is not in the Compose files. Nothing was changed.\n',
  })
  t.equal(served.cluster.store.list('network').length, 0)
  served.write('s.txt', 'secret')
  t.equal((await deploy('-c', compose)).exitCode, 0)
  const data = served.cluster.store.byName('secret', 'st_s')?.spec.Data ?? ''
  t.equal(Buffer.from(data, 'base64').toString(), 'secret', 'as it was when the plan was made')
  t.match(await deploy(), {
    exitCode: 1,
    stderr:
      /^the stack has changed since the plan was made:\n {2}network st_default is new\n {2}secret st_s is new\n {2}service st_web is new\n/,
  })
  await make()
  served.write('s.txt', 'what an unchanged secret is read for no more')
  const service = served.service('st_web')
  setUpdateStatus(served, service, { State: 'completed' })
  t.equal((await deploy()).exitCode, 0, 'how far an update is moves nothing')
  await make()
  await served.stack(
    ['deploy', '-d', '--resolve-image', 'never', '-c', '-', 'st'],
    'services: {web: {image: "nginx:3"}}',
  )
  t.match(await deploy(), { exitCode: 1, stderr: /service st_web has changed\nNothing was changed\./ })
  t.match(await served.stack(['deploy', '--plan', compose]), { exitCode: 1, stderr: /^cannot read the plan / })
})

t.test('a single service is deployed with the objects that it needs', async (t) => {
  const served = await serve(t)
  served.write('s.txt', 'x')
  const text = `services: {a: {image: x, networks: [n], secrets: [s]}, b: {image: y, networks: [m]}}
networks: {n: , m: }
secrets: {s: {file: ${served.folder}/s.txt}, unused: {file: ${served.folder}/s.txt}}
`
  const deploy = (...words: readonly string[]) =>
    served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', '-', ...words], text)
  const ran = await deploy('st', 'a')
  t.equal(
    ran.stdout,
    'Creating network st_n\nCreating secret st_s\nCreating service st_a\nRelease 1 of stack st is under way\n',
  )
  t.match(await deploy('st', 'bb'), {
    exitCode: 1,
    stderr: 'no such service in the Compose file: bb (did you mean b?)\n',
  })
  t.match(await deploy('--prune', 'st', 'a'), { exitCode: 1, stderr: /^--prune cannot be combined with names/ })
})

/** Deploys without a release and waits. `meanwhile` acts as the cluster after the service is created. */
async function deployAndWait(
  served: Served,
  flags: readonly string[],
  meanwhile: (service: Service) => void,
): Promise<Ran> {
  await served.withoutReleases()
  const words = ['deploy', '--resolve-image', 'never', ...flags, '-c', '-', 'st']
  const ran = served.stack(words, WEB)
  await new Promise<void>((resolve) => {
    const stop = served.cluster.store.subscribe((events) => {
      if (!events.some(({ objectKind }) => objectKind === 'service')) return
      stop()
      // after the current write, not inside it
      queueMicrotask(() => {
        meanwhile(served.service('st_web'))
        resolve()
      })
    })
  })
  return await ran
}

t.test('deploy waits until all services have converged and prints each change', async (t) => {
  const served = await serve(t)
  const ran = await deployAndWait(served, [], (service) => addTask(served, service, 'running'))
  t.equal(ran.exitCode, 0, ran.stderr)
  t.match(
    ran.stdout,
    /^Creating network st_default\nCreating service st_web\n(st_web: .*\n)*st_web: 1 out of 1 tasks, converged\n$/,
  )
  const quiet = await deployAndWait(await serve(t), ['--quiet', '--timeout=1ms'], () => {})
  t.equal(quiet.stdout, 'Creating network st_default\nCreating service st_web\n')
})

t.test('the wait continues while there is no leader', async (t) => {
  const served = await serve(t)
  let refusals = 0
  const ran = await deployAndWait(served, [], (service) => {
    // all later reads are from the wait
    served.cluster.readIndex = async () => {
      if (refusals++ < 3) throw new CodedError('NO_LEADER', 'there is no leader')
      if (served.cluster.store.list('task').length === 0) addTask(served, service, 'running')
    }
  })
  t.ok(refusals > 3)
  t.equal(ran.exitCode, 0, ran.stderr)
  t.match(ran.stdout, /converged\n$/)
})

t.test('a service that does not converge in time gives an error with the reason', async (t) => {
  const served = await serve(t)
  const ran = await deployAndWait(served, ['--timeout', '300ms'], (service) =>
    addTask(served, service, 'rejected', { status: statusOf('rejected', { error: 'No such image: nginx:1' }) }),
  )
  t.equal(ran.exitCode, 1)
  t.match(
    ran.stderr,
    /^not converged after 300ms:\n {2}st_web: 0 out of 1 tasks - No such image: nginx:1\nst_web is down\. .*\n$/m,
  )
})

t.test('a paused update, a rollback and a removal end the wait with exit code 1', async (t) => {
  const ends: readonly (readonly [UpdateStatus, string])[] = [
    [
      { State: 'paused', Message: 'update paused due to failure' },
      'service update paused: update paused due to failure',
    ],
    [{ State: 'rollback_paused', Message: 'no' }, 'service rollback paused: no'],
    [
      { State: 'rollback_completed', Message: 'rollback completed' },
      'service update rolled back: `swarmctl service ps st_web` shows why',
    ],
  ]
  for (const [status, message] of ends) {
    const served = await serve(t)
    const ran = await deployAndWait(served, [], (service) => setUpdateStatus(served, service, status))
    t.equal(ran.exitCode, 1)
    t.equal(ran.stderr.split('\n').at(-3), `st_web: ${message}`)
  }
  const served = await serve(t)
  const gone = await deployAndWait(served, [], ({ id, meta }) => {
    served.cluster.apply([{ kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version }])
  })
  t.equal(gone.stderr.split('\n').at(-2), 'st_web: service was removed')
})

t.test('deploy waits until a job is complete', async (t) => {
  const served = await serve(t)
  await served.deploy('services: {job: {image: x, deploy: {mode: replicated-job, replicas: 1}}}')
  t.same(served.service('st_job').spec.Mode, { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } })
})

t.test('rm removes services, secrets, configs and networks, and waits for the tasks', async (t) => {
  const served = await serve(t)
  const file = served.write(
    'stack.yml',
    'services: {b: {image: x, secrets: [s]}, a: {image: x, configs: [c]}}\nsecrets: {s: {file: stack.yml}}\nconfigs: {c: {file: stack.yml}}\n',
  )
  await served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', file, 'st'])
  addTask(served, served.service('st_a'), 'running')
  const { id } = served.cluster.store.list('task')[0]!
  const removal = served.stack(['rm', 'st'])
  let isDone = false
  void removal.then(() => {
    isDone = true
  })
  while (served.cluster.store.list('network').length > 0) await new Promise((resolve) => setTimeout(resolve, 5))
  t.notOk(isDone, 'the task still runs')
  const task = served.cluster.store.get('task', id)!
  served.cluster.apply([{ kind: 'remove', objectKind: 'task', id, expectedVersion: task.meta.version }])
  const ran = await removal
  t.equal(ran.exitCode, 0, ran.stderr)
  t.equal(
    ran.stdout,
    [
      ...['Removing service st_a', 'Removing service st_b', 'Removing secret st_s', 'Removing config st_c'],
      ...['Removing network st_default', ''],
    ].join('\n'),
  )
  const again = await served.stack(['rm', 'st'])
  t.same([again.exitCode, again.stderr], [0, 'Nothing found in stack: st\n'])
})

t.test('an object that cannot be removed gives an error with the name of the stack', async (t) => {
  const served = await serve(t)
  const file = served.write('stack.yml', 'services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {file: stack.yml}}\n')
  await served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', file, 'st'])
  // a service outside the stack uses its secret
  const { spec } = served.service('st_a')
  const environment = { HOME: served.folder, DOCKER_HOST: `unix://${join(served.folder, 'swarmd.sock')}` }
  const secret = spec.TaskTemplate?.ContainerSpec?.Secrets?.[0]?.SecretName ?? ''
  await swarmctl(
    ['service', 'create', '-d', '--no-resolve-image', '--name', 'user', '--secret', secret, 'x'],
    environment,
  )
  const ran = await served.stack(['rm', '-d', 'st', 'nothing'])
  t.equal(ran.exitCode, 1)
  t.match(ran.stderr, /^Failed to remove secret .{25}: Error response from daemon: .*in use/m)
  t.match(ran.stderr, /^Nothing found in stack: nothing$/m)
  t.match(ran.stderr, /^failed to remove some resources from stack: st$/m)
})

t.test('stack ls, ps and services list the stack', async (t) => {
  const served = await serve(t)
  t.equal((await served.stack(['ls'])).stdout, 'NAME      SERVICES\n')
  await served.deploy('services: {a: {image: "x:1"}, b: {image: x, deploy: {mode: global}}}')
  await served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', '-', 'st10'], WEB)
  addTask(served, served.service('st_a'), 'running')
  t.equal((await served.stack(['ls'])).stdout, 'NAME      SERVICES\nst        2\nst10      1\n')
  t.equal((await served.stack(['ls', '--format', 'json'])).stdout.split('\n')[0], '{"Name":"st","Services":"2"}')
  const { id } = served.service('st_a')
  t.match(
    (await served.stack(['services', 'st'])).stdout,
    new RegExp(`^ID {13}NAME {6}MODE {9}REPLICAS {3}IMAGE +PORTS *\\n${id.slice(0, 12)} +st_a +replicated +1/1 +x:1`),
  )
  t.equal((await served.stack(['services', '-q', '-f', 'name=st_a', 'st'])).stdout, `${id.slice(0, 12)}\n`)
  t.same((await served.stack(['services', 'none'])).stderr, 'Nothing found in stack: none\n')
  t.equal((await served.stack(['ps', '--format', '{{.Name}} {{.Node}}', 'st'])).stdout, 'st_a.1 manager-1\n')
  t.equal((await served.stack(['ps', '--no-resolve', '--format', '{{.Node}}', 'st'])).stdout, `${NODE_ID}\n`)
  t.match(await served.stack(['ps', 'none']), { exitCode: 1, stderr: 'nothing found in stack: none\n' })
})

t.test('-c accepts several files; variables come from .env, --env-file and the environment', async (t) => {
  const served = await serve(t)
  const base = served.write(
    'base.yml',
    'services: {web: {image: "${A-unset}", hostname: "${B-unset}", user: "${C-unset}"}}\n',
  )
  const more = served.write('more.yml', 'services: {web: {domainname: d, labels: {x: "${A-unset}"}}}\n')
  const config = async (words: readonly string[], environment: Readonly<Record<string, string>> = {}) => {
    const ran = await served.stack(['config', ...words], '', environment)
    return /hostname: (.*)\n {4}image: (.*)\n(?:[\s\S]*x: (.*)\n)?[\s\S]*user: (.*)\n/.exec(ran.stdout)?.slice(1)
  }
  t.same(await config(['-c', base]), ['unset', 'unset', undefined, 'unset'])
  served.write('.env', '# variables\nexport A=one # comment\nB="two\\n$A"\nC=\'$A\'\n')
  t.same(await config(['-c', `${base},${more}`], { B: 'mine' }), ['mine', 'one', 'one', '$A'])
  mkdirSync(join(served.folder, 'sub'))
  const other = served.write('sub/other.env', 'A: from file\nB=${NONE:-${A}}\nC\n')
  t.same(await config(['-c', base, '-c', more, '--env-file', other]), ['from file', 'from file', 'from file', 'unset'])
  const bad = served.write('bad.env', 'A=1\n=oops\n')
  t.match(
    (await served.stack(['config', '-c', base, '--env-file', bad])).stderr,
    /bad\.env: line 2: unexpected "=oops"/,
  )
  t.match((await served.stack(['config', '--skip-interpolation', '-c', base])).stdout, /image: \$\{A-unset\}/)
})

t.test('settings that the cluster does not allow are ignored with a warning, or refused by --strict', async (t) => {
  const served = await serve(t)
  const file = 'services: {web: {image: x, privileged: true, pid: host, shm_size: 1m}}'
  const strict = await served.deploy(file, '--strict')
  t.equal(strict.exitCode, 1)
  t.match(strict.stderr, /--strict: nothing is deployed.*\n.*host-access=allow\):\n {2}st_web: pid, privileged/)
  t.equal(served.cluster.store.byName('service', 'st_web'), undefined)

  const ran = await served.deploy(file)
  t.equal(ran.exitCode, 0, ran.stderr)
  t.match(ran.stderr, /Ignoring options that give access to the hosts .*\n {2}st_web: pid, privileged\n/)
  const { Labels = {} } = served.service('st_web').spec
  t.equal(Labels['io.swarmctl.container.shm-size'], '1048576')
  t.same(
    Object.keys(Labels).filter((label) => /privileged|pid/.test(label)),
    [],
  )
})

t.test("an empty entrypoint disables the image's", async (t) => {
  const served = await serve(t)
  for (const empty of ['[]', '""']) {
    await served.deploy(`services: {web: {image: x, entrypoint: ${empty}, command: [ls]}}`)
    t.match(served.service('st_web').spec.TaskTemplate?.ContainerSpec, { Command: [''], Args: ['ls'] })
  }
})

async function serveWithIngress(test: Test): Promise<Served> {
  const served = await serve(test)
  await ask(served.socket, 'POST', '/networks/create', { body: { Name: 'ingress', Driver: 'overlay', Ingress: true } })
  return served
}

const objectsOf = ({ cluster }: Served) =>
  (['network', 'secret', 'config', 'service'] as const).flatMap((kind) =>
    cluster.store.list(kind).map(({ spec }) => spec.Name),
  )

t.test('a stack with an object that the cluster refuses changes nothing', async (t) => {
  const served = await serveWithIngress(t)
  await served.stack(
    ['deploy', '-d', '--resolve-image', 'never', '-c', '-', 'other'],
    'services: {a: {image: x, networks: [], network_mode: host, ports: [{target: 1, published: 99, mode: host}]}}',
  )
  const before = objectsOf(served)
  const count = quickOrFull(20_000, 200_000)
  const labels = served.write('labels', Array.from({ length: count }, (_, at) => `l${at}=1\n`).join(''))
  const large = served.write('large', 'x'.repeat(600_000))
  const cases: readonly (readonly [string, RegExp])[] = [
    [
      `  z: {image: x, label_file: ${labels}}`,
      new RegExp(`service st_z: too many container labels: ${count + 1}, 10000 at most$`),
    ],
    ['  z: {image: x, ports: ["1000-9999:1000-9999"]}', /service st_z: too many published ports: 9000, 3800 at most$/],
    [`  z: {image: x, command: ${'a'.repeat(500_000)}}`, /service st_z: service spec is too large/],
    ['  z: {image: x, hostname: "{{.Nothing}}"}', /service st_z: expanding hostname failed/],
    ['  z: {image: x, deploy: {placement: {constraints: [none]}}}', /service st_z: constraint expected one operator/],
    [`  ${'z'.repeat(61)}: {image: x}`, /name must be 63 characters or fewer$/],
    [
      '  z: {image: x, ports: ["80:81"]}',
      /service st_z: port '80' is already in use by service 'st_a' as an ingress port$/,
    ],
    [
      '  z: {image: x, ports: ["99:81"]}',
      /port '99' is already in use by service 'other_a' \(\w+\) as a host-published port$/,
    ],
    [
      '  z: {image: x, networks: [z]}\nnetworks: {z: {ipam: {config: [{subnet: none}]}}}',
      /network st_z: ipam configuration: invalid subnet none$/,
    ],
    ['configs: {c: {content: a, name: "a b"}}', /config a b: invalid name/],
    [`secrets: {s: {file: ${large}}}`, /large: the file is too large: 512000 bytes at most$/],
  ]
  for (const [text, says] of cases) {
    const { exitCode, stdout, stderr } = await served.deploy(`services:\n  a: {image: x, ports: ["80:80"]}\n${text}\n`)
    t.same([exitCode, stdout, objectsOf(served)], [1, '', before], String(says))
    t.match(stderr.trim(), says)
  }
})

t.test('a deployment that is refused halfway removes what it has created', async (t) => {
  const served = await serveWithIngress(t)
  const before = objectsOf(served)
  const subnet = '{ipam: {config: [{subnet: 10.9.0.0/24}]}}'
  const overlap = () =>
    served.deploy(`services: {a: {image: x, networks: [m, n]}}\nnetworks: {m: ${subnet}, n: ${subnet}}`)
  t.match(await overlap(), { exitCode: 1, stdout: /^$/, stderr: /failed to create network st_n/ })
  t.same(objectsOf(served), before)
  const objects = 'networks: {i: {external: true, name: ingress}}\nconfigs: {c: {content: a}}'
  const late = () => served.deploy(`services: {a: {image: x, configs: [c]}, b: {image: x, networks: [i]}}\n${objects}`)
  t.match(await late(), {
    exitCode: 1,
    stdout: /^$/,
    stderr: /failed to create service st_b/,
  })
  t.same(objectsOf(served), before, 'the leader checks everything before it creates anything')
  await served.withoutReleases()
  t.match(await overlap(), {
    exitCode: 1,
    stdout: /Removing network st_m\n$/,
    stderr: /^Note: .* is a Docker Engine.*\nfailed to create network st_n/,
  })
  t.match(await late(), {
    exitCode: 1,
    stdout: /Removing service st_a\nRemoving config st_c\nRemoving network st_default\n$/,
  })
  t.same(
    objectsOf(served).filter((name) => name?.startsWith('st_')),
    [],
  )
})

t.test('services may exchange their ports in the order of the deployment', async (t) => {
  const served = await serveWithIngress(t)
  await served.deploy('services: {a: {image: x, ports: ["80:80"]}, c: {image: x, ports: ["81:80"]}}')
  const moved = await served.deploy(
    'services: {a: {image: x, ports: ["81:80"]}, b: {image: x, ports: ["80:80"]}}',
    '--prune',
  )
  t.match(moved, { exitCode: 0, stderr: /^$/ })
})

t.test('a service that was stored beyond a limit can be deployed again and removed, but cannot grow', async (t) => {
  const served = await serve(t)
  const names = (count: number) => Array.from({ length: count }, (_, at) => `l${at}`)
  const file = (count: number) => `services: {web: {image: x, deploy: {labels: [${names(count).join()}]}}}`
  await served.deploy(file(1))
  const stored = served.service('st_web')
  const Labels = { ...stored.spec.Labels, ...Object.fromEntries(names(LIMITS.labels + 5).map((name) => [name, ''])) }
  served.cluster.apply([
    { kind: 'update', object: { ...stored, spec: { ...stored.spec, Labels } }, expectedVersion: stored.meta.version },
  ])
  t.match(await served.deploy(file(LIMITS.labels + 5).replace('image: x', 'image: y')), { exitCode: 0 })
  t.match(await served.deploy(file(LIMITS.labels + 6)), { exitCode: 1, stderr: /too many labels/ })
  t.match(await served.stack(['rm', 'st']), { exitCode: 0 })
})

t.test(
  'a redeployment takes privileged and devices from no service because the cluster forbids them now',
  async (t) => {
    const served = await serve(t)
    const run = (...words: readonly string[]) =>
      swarmctl(words, { DOCKER_HOST: `unix://${served.socket}`, HOME: served.folder })
    const file = 'services: {vpn: {image: x, privileged: true, devices: [/dev/net/tun]}, web: {image: x}}'
    await run('swarm', 'update', '--label-add', 'io.swarmctl.host-access=allow')
    await served.deploy(file)
    await run('swarm', 'update', '--label-rm', 'io.swarmctl.host-access')
    const { spec } = served.service('st_vpn')
    t.match(await served.deploy(file), {
      exitCode: 1,
      stdout: /^$/,
      stderr: /would lose options .*\n {2}st_vpn: devices, privileged\n/,
    })
    t.same(served.service('st_vpn').spec, spec)
    t.match(await served.stack(['deploy', '-d', '--resolve-image', 'never', '-c', '-', 'st', 'web'], file), {
      exitCode: 0,
    })
    t.match(await served.deploy('services: {vpn: {image: x}}'), {
      exitCode: 0,
      stderr: /st_vpn loses .*devices, .*privileged/,
    })

    await run('swarm', 'update', '--label-add', 'io.swarmctl.host-access=allow')
    await run(
      'service',
      'create',
      '-d',
      '--no-resolve-image',
      '--name',
      'alone',
      '-l',
      'io.swarmctl.container.privileged=true',
      'x',
    )
    const alone = served.service('alone')
    const body = { ...alone.spec, Labels: {} }
    const { text } = await ask(served.socket, 'POST', `/services/alone/update?version=${alone.meta.version}`, { body })
    t.match(
      text,
      /service alone loses io.swarmctl.container.privileged/,
      'a client that sends the whole spec is warned',
    )
  },
)

t.test('service update warns of what it cannot remove, removes the rest and exits with 0', async (t) => {
  const served = await serve(t)
  await served.deploy('services: {web: {image: x, environment: [A=1, B=2]}}')
  const words = ['service', 'update', '-d', '--env-rm', 'GONE', '--env-rm', 'A', 'st_web']
  t.same(await swarmctl(words, { DOCKER_HOST: `unix://${served.socket}`, HOME: served.folder }), {
    exitCode: 0,
    stdout: 'st_web\n',
    stderr: '--env-rm GONE matches nothing: the service has A, B\n',
  })
  t.same(served.service('st_web').spec.TaskTemplate?.ContainerSpec?.Env, ['B=2'])
})

t.test('a deployment warns if a renamed service would share its volume with its old self', async (t) => {
  const served = await serve(t)
  const file = (name: string): string => `services: {${name}: {image: x, volumes: ["data:/data"]}}\nvolumes: {data: {}}`
  t.match(await served.deploy(file('db')), { exitCode: 0, stderr: /^$/ })
  t.match(await served.deploy(file('pg')), { exitCode: 0, stderr: /st_db .* shares the volume st_data with st_pg/ })
})
