// The move of an anonymous volume's files into a named volume, on real folders.

import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type Docker from 'dockerode'
import t, { type Test } from 'tap'
import { hasMovedData, withDataOf } from '../../src/worker/docker/image-volumes.ts'
import type { InspectedContainer } from '../../src/worker/docker/observed.ts'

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
