// Files of tasks on engines with userns-remap and SELinux: their owners and how they are mounted.

import { mkdtempSync, rmSync, statSync } from 'node:fs'
import t from 'tap'
import { containerBody } from '../../src/worker/docker/container-body.ts'
import { engineSecurity } from '../../src/worker/docker/describe-engine.ts'
import { TaskFiles } from '../../src/worker/docker/task-files.ts'
import { makeResolvedTask, makeSecret, makeTask } from './task-factory.ts'

t.test('the engine’s security options decide which owner and label files need', (t) => {
  const of = (options: readonly string[], DockerRootDir: string) =>
    engineSecurity({ SecurityOptions: options, DockerRootDir })
  const plain = { rootUid: 0, rootGid: 0, needsLabels: false }
  t.same(of(['name=seccomp,profile=builtin'], '/var/lib/docker/1.2'), plain)
  t.same(engineSecurity({ SecurityOptions: null }), plain)
  t.same(of(['name=userns'], '/var/lib/docker/100000.200000'), { ...plain, rootUid: 100_000, rootGid: 200_000 })
  t.same(of(['name=seccomp,profile=builtin', 'name=selinux'], '/var/lib/docker'), { ...plain, needsLabels: true })
  t.end()
})

const asRoot = { skip: process.getuid?.() !== 0 && 'only root can give a file to another user' }

t.test('a secret belongs to the user in the service’s spec, with the container’s user ids', asRoot, async (t) => {
  const root = mkdtempSync('/dev/shm/swarmctl-files-')
  t.teardown(() => rmSync(root, { recursive: true, force: true }))
  const spec = { Image: 'x', Secrets: [{ SecretID: 's1', File: { Name: 'pw', UID: '1000', GID: '7', Mode: 0o400 } }] }
  const resolved = makeResolvedTask(makeTask({ id: 'a', spec: { ContainerSpec: spec } }), {
    secrets: [makeSecret('s1', 'hush')],
  })
  const [mount] = await new TaskFiles(root).write(resolved, spec, { rootUid: 100_000, rootGid: 200_000 })
  const { uid, gid, mode } = statSync(mount?.source ?? '')
  t.same([uid, gid, mode & 0o777], [101_000, 200_007, 0o400])
})

t.test('with SELinux the engine labels the files for their own container only', (t) => {
  const resolved = makeResolvedTask(makeTask({ id: 'a' }))
  const files = [
    { source: '/run/a', target: '/run/secrets/pw' },
    { source: '/run/b', target: '/odd:name' },
  ]
  const host = (needsLabels: boolean) =>
    containerBody(resolved, { spec: { Image: 'x' }, files, needsLabels, dockerSocket: undefined }).HostConfig as {
      readonly Binds?: readonly string[]
      readonly Mounts: readonly { readonly Target: string }[]
    }
  t.same(host(true).Binds, ['/run/a:/run/secrets/pw:ro,Z'])
  t.same(
    host(true).Mounts.map(({ Target }) => Target),
    ['/odd:name'],
    'what that form cannot say',
  )
  t.equal(host(false).Binds, undefined)
  t.equal(host(false).Mounts.length, 2)
  t.end()
})

t.test('a host name that Linux does not accept is refused with the reason', (t) => {
  const resolved = makeResolvedTask(makeTask({ id: 'a' }))
  const body = (Hostname: string) =>
    containerBody(resolved, { spec: { Image: 'x', Hostname }, files: [], dockerSocket: undefined })
  t.equal(body('x'.repeat(64)).Hostname, 'x'.repeat(64))
  t.throws(() => body('x'.repeat(65)), {
    code: 'TASK_FAILED',
    message: `hostname "${'x'.repeat(65)}" has 65 characters: Linux takes at most 64; shorten the service's hostname or its template`,
  })
  t.end()
})
