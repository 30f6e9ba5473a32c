// The move of an anonymous volume's files into a named volume, on real folders. And the other containers that a task waits for.

import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type Docker from 'dockerode'
import t, { type Test } from 'tap'
import { TASK_ID_LABEL } from '../../src/worker/docker/container-body.ts'
import { hasMovedData, withDataOf } from '../../src/worker/docker/image-volumes.ts'
import { lockingPid, runsServer } from '../../src/worker/docker/locking-server.ts'
import type { InspectedContainer } from '../../src/worker/docker/observed.ts'
import { plainWriter } from '../../src/worker/docker/task-volumes.ts'

const ANONYMOUS = 'a'.repeat(64)
const MOUNT = { Type: 'volume', Source: 'named', Target: '/data' } as const

async function move(t: Test, named: Readonly<Record<string, string>>) {
  const root = t.testdir({ [ANONYMOUS]: { _data: { rows: '' } }, named: { _data: { ...named } } })
  const folderOf = (name: string): string => join(root, name, '_data')
  const docker = {
    getVolume: (name: string) => ({ inspect: async () => ({ Mountpoint: folderOf(name) }) }),
    createVolume: async ({ Name }: { readonly Name: string }) => mkdirSync(folderOf(Name), { recursive: true }),
  } as unknown as Docker
  const container = { Mounts: [{ Name: ANONYMOUS, Source: folderOf(ANONYMOUS), Destination: '/data' }] }
  const { Source } = await withDataOf(docker, container as Docker.ContainerInfo, MOUNT)
  return [Source, readdirSync(folderOf('named')), hasMovedData(container as unknown as InspectedContainer)]
}

t.test('a container whose data has moved must not start again', async (t) => {
  t.same(await move(t, {}), ['named', ['rows'], true])
})

t.test('data that cannot move stays usable, and replaces nothing', async (t) => {
  t.same(await move(t, { other: '' }), [ANONYMOUS, ['other'], false])
})

t.test('a task waits for a plain writer, unless that has run beside the last task', async (t) => {
  const mount = { Name: 'named', Source: '/volumes/named', RW: true }
  const ofTask = { Labels: { [TASK_ID_LABEL]: 'id' }, Mounts: [mount] }
  const awaited = async (plain: object): Promise<string | undefined> => {
    const docker = {
      listContainers: async () => [
        { ...ofTask, Id: 'next', State: 'created', Created: 300 },
        { ...ofTask, Id: 'last', State: 'exited', Created: 10 },
        { Id: 'plain', Names: ['/repair'], State: 'running', Created: 200, Mounts: [mount], ...plain },
      ],
      getContainer: () => ({ inspect: async () => ({ State: { FinishedAt: new Date(100_000).toISOString() } }) }),
    } as unknown as Docker
    return (await plainWriter(docker, 'next', ['named']))?.Container
  }
  t.equal(await awaited({}), 'repair')
  t.equal(await awaited({ Mounts: [{ Source: '/volumes/named/sub', RW: true }] }), 'repair')
  t.equal(await awaited({ Created: 50 }), undefined, 'a sidecar')
  t.equal(await awaited({ Mounts: [{ ...mount, RW: false }] }), undefined, 'a reader')
  t.equal(await awaited({ Mounts: [{ Source: '/', RW: true }] }), undefined, 'an agent that sees the whole host')
})

t.test('a PostgreSQL is found by the process that its lock file names', async (t) => {
  const link = (target: string) => t.fixture('symlink', target)
  const process = (exe: string, cwd: string, mounts = 'mnt:[1]') => ({
    exe: link(exe),
    cwd: link(`../../../../${cwd}`),
    ns: { mnt: link(mounts) },
  })
  const proc = {
    7: process('/usr/bin/postgres', 'data'),
    8: process('/bin/bash', 'data'),
    9: process('/usr/bin/postgres', 'other'),
    10: process('/usr/bin/postgres', 'data', 'mnt:[2]'),
  }
  const root = t.testdir({
    data: { 'postmaster.pid': '7\n/var/lib/postgresql/data\n' },
    other: {},
    container: { ns: { mnt: link('mnt:[1]') }, root: { proc } },
  })
  t.same([await lockingPid(join(root, 'data')), await lockingPid(join(root, 'other'))], ['7', undefined])
  const found = ['7', '8', '9', '10', '11'].map((pid) => runsServer(join(root, 'container'), pid, join(root, 'data')))
  t.same(await Promise.all(found), [true, false, false, false, false])
})
