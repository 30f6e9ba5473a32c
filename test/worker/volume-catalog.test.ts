// Whether a node has the data that the cluster expects, on a real file system.

import { rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { firstLineage } from '../../src/api/volumes/lineage.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { VolumeCatalog } from '../../src/worker/volumes/volume-catalog.ts'
import type { VolumeContainers } from '../../src/worker/volumes/volume-containers.ts'
import { VolumeMarks } from '../../src/worker/volumes/volume-marks.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const KNOWN = { ...firstLineage('data', 'stamp'), state: 5 }

async function node(t: Test) {
  const root = t.testdir({ data: { _data: { rows: '1' } } })
  const directory = join(root, 'data', '_data')
  const volume = { Name: 'data', Driver: 'local', Mountpoint: directory, Scope: 'local', Labels: null, Options: null }
  const docker = {
    listVolumes: async () => ({ Volumes: [volume] }),
    getVolume: () => ({ inspect: async () => volume, remove: async () => {} }),
  }
  const [clock, random] = [new VirtualClock(), new SeededRandom(1)]
  const marks = new VolumeMarks(random, clock)
  const engine = { docker: () => docker } as unknown as EngineClient
  const containers = { requireUnwritten: async () => {} } as unknown as VolumeContainers
  const catalog = new VolumeCatalog({ engine, containers, marks, root: async () => root, clock, random })
  await marks.write(directory, KNOWN)
  return {
    directory,
    marks,
    catalog,
    clock,
    listed: async () => (await catalog.list(new AbortController().signal)).map(({ stamp }) => stamp),
    read: () => catalog.directoryOf({ name: 'data', stamp: 'stamp', reached: KNOWN }).then(() => 'read', errorMessage),
  }
}

t.test('a volume without its folder is neither listed nor read, until the folder returns', async (t) => {
  const { directory, listed, read } = await node(t)
  await rename(directory, `${directory}.away`)
  t.same([await listed(), await read()], [[], 'the volume data has lost its folder _data on this node'])
  await rename(`${directory}.away`, directory)
  t.same([await listed(), await read()], [['stamp'], 'read'])
})

t.test('older or other data is not read, and is not called removed', async (t) => {
  const { directory, marks, read } = await node(t)
  const older = /has older data on this node than the cluster knows, or its file swarmd-lineage was damaged$/
  await marks.write(directory, { ...KNOWN, state: 4 })
  t.match(await read(), older)
  await marks.write(directory, KNOWN)
  await writeFile(join(directory, '../swarmd-lineage'), 'damaged')
  t.match(await read(), older)
  await rm(join(directory, '../swarmd-stamp'))
  t.match(await read(), /was replaced by another one on this node, or has lost its file swarmd-stamp$/)
})

t.test('a renaming gives up the search for the last write after three seconds', async (t) => {
  const { directory, marks, catalog, clock } = await node(t)
  await rm(join(directory, 'rows'))
  await marks.write(directory, { ...KNOWN, grants: 1 })
  const search = marks.noteLastWrite.bind(marks)
  let ending = ''
  marks.noteLastWrite = async (...given) => {
    await clock.advance(3_000)
    const found = search(...given)
    ending = await found.then(() => 'searched to the end', errorMessage)
    return await found
  }
  await catalog.rename({ name: 'data', stamp: 'stamp' }, 'data.kept')
  t.match(ending, 'aborted')
  t.equal(await marks.stampOf(directory), '', 'the volume has given up its name')
})
