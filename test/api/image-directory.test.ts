// Which `VOLUME` of an image holds the directory of a database server.

import t from 'tap'
import { type ImageConfig, imageDirectory } from '../../src/api/database/image-directory.ts'
import { databaseVolumeMount } from '../../src/api/mounts/database-volumes.ts'
import type { ContainerSpec, Labels, MountSpec } from '../../src/api/spec.ts'

const DATA = '/var/lib/postgresql/data'
const PARENT: MountSpec = { Type: 'volume', Source: 'data', Target: '/var/lib/postgresql' }
const LISTED = databaseVolumeMount('db', {}, DATA)
const V17: ImageConfig = {
  Entrypoint: ['docker-entrypoint.sh'],
  Cmd: ['postgres'],
  Env: [`PGDATA=${DATA}`],
  Volumes: { [DATA]: {}, '/exports': {} },
}
const V18: ImageConfig = {
  ...V17,
  Env: ['PGDATA=/var/lib/postgresql/18/docker'],
  Volumes: { '/var/lib/postgresql': {} },
}

function paths(container: ContainerSpec, image = V17, labels: Labels = {}): readonly (readonly string[])[] {
  const { kept, left } = imageDirectory({ Image: 'acme/store', ...container }, labels, image, false)
  return [kept, left]
}

t.test('only the VOLUME with the directory of a server is kept', async (t) => {
  t.same(paths({}), [[DATA], []], 'the image tells the command')
  t.same(paths({ Args: ['-c', 'fsync=on'] }), [[DATA], []])
  t.same(paths({ Mounts: [PARENT] }), [[DATA], []], 'a mount of its parent does not hold it')
  t.same(paths({ Env: [`PGDATA=${DATA}/pg`] }), [[DATA], []])
  t.same(paths({ Mounts: [{ ...PARENT, Target: DATA }] }), [[], []])
  t.same(paths({ Mounts: [{ Type: 'tmpfs', Target: DATA }] }), [[], []])
  t.same(paths({ Mounts: [{ ...PARENT, Target: '/pg' }], Env: ['PGDATA=/pg'] }), [[], []])
})

t.test('another program keeps nothing, unless a label says that it is a database', async (t) => {
  t.same(paths({ Args: ['pg_dump'] }), [[], []])
  t.same(paths({ Command: ['sleep'] }), [[], []], "an entry point ends the image's arguments")
  t.same(paths({}, V17, { 'io.swarmctl.database': 'none' }), [[], []])
  t.same(paths({ Command: ['queue'] }, V17, { 'io.swarmctl.database': '/exports/a' }), [['/exports'], []])
})

t.test('a volume that the task lists', async (t) => {
  t.same(paths({ Mounts: [LISTED], Command: ['pg_resetwal'] }), [[DATA], []], 'stays for a repair tool')
  t.same(paths({ Mounts: [LISTED] }, { ...V17, Volumes: {} }), [[DATA], []], 'stays if the image drops its VOLUME')
  t.same(paths({ Mounts: [LISTED] }, V18), [['/var/lib/postgresql'], [DATA]], 'is left if the directory moves')
  t.same(paths({ Mounts: [LISTED, PARENT] }, V18), [[], [DATA]])
  t.same(paths({ Mounts: [LISTED] }, { Cmd: ['nginx'] }), [[], []], 'is not given to an unrelated image')
})
