// Which containers are database servers, and where their data is.

import t from 'tap'
import { databaseRole } from '../../src/api/database/role.ts'
import type { ContainerSpec, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../src/api/stacks/depends-on.ts'
import { secondWriters } from '../../src/cli/commands/stack/renamed-services.ts'

const PG = '/var/lib/postgresql/data'
const at = (Target: string, more: MountSpec = {}): MountSpec => ({ Type: 'volume', Source: 'data', Target, ...more })
const sh = (script: string): ContainerSpec => ({ Args: ['sh', '-ec', script] })

function dataOf(container: ContainerSpec): string | undefined {
  const server = databaseRole({ Image: 'postgres:17', Mounts: [at(PG)], ...container }, {})?.place
  return server && `${server.mount.Source}:${server.path}`
}

t.test('the command, or the default of a known image, makes a server', async (t) => {
  const servers: readonly ContainerSpec[] = [
    {},
    { Image: 'mirror.test:5000/library/postgres:17@sha256:0a' },
    { Image: 'pgvector/pgvector:pg17', Args: ['-c', 'fsync=on'] },
    { Image: 'own', Args: ['postgres'] },
    { Image: 'own', Command: ['docker-entrypoint.sh'], Args: ['postgres'] },
    { Image: 'own', Command: ['docker-entrypoint.sh'], Args: ['-c', 'fsync=on'], Env: ['PG_MAJOR=17'] },
    { Command: ['tini', '--', 'gosu', 'postgres', '/usr/lib/postgresql/17/bin/postgres'] },
    { Command: ['bash', '/entrypoint.sh', 'postgres', '-c', 'fsync=on'] },
    { Command: ['su', 'postgres', '-c', 'postgres'] },
    sh("postgres --version # it's 17\nchown postgres /key && exec docker-entrypoint.sh \\\n postgres"),
    sh('exec nice -n 5 postgres'),
    sh('PGPASSWORD=$(cat "/run/a b") exec docker-entrypoint.sh postgres'),
    sh('case $1 in a) echo;; *) postgres;; esac'),
    sh('case $1 in a) echo;; esac; [[ -d /a ]] && (postgres)'),
    { Image: 'mirror.test/postgres' },
    { Image: 'supabase/postgres:15.8' },
    { Image: 'own', Args: ['postgres', '-D', '/etc/postgresql'], Env: ['PGDATA=/pg'], Mounts: [at('/pg')] },
    { Image: 'ghcr.io/immich-app/postgres:14', Args: ['-c', 'fsync=on'] },
    {
      Image: 'own',
      Command: ['/usr/local/bin/immich-docker-entrypoint.sh'],
      Args: ['-c', 'a=b'],
      Env: ['PG_MAJOR=14'],
    },
    { Image: 'own', Command: ['/entrypoint.sh', 'postgres'], Env: ['PG_MAJOR=17'] },
    { Image: 'mariadb', Mounts: [at('/var/lib/mysql/')] },
    { Image: 'own', Args: ['mysqld'], Mounts: [at('/var/lib/mysql')] },
    { Image: 'mongo:8', Args: ['--replSet', 'rs'], Mounts: [at('/data/db')] },
  ]
  for (const one of servers) t.equal(dataOf(one), 'data:', JSON.stringify(one))
})

t.test("other programs are no servers, even with a server's image and folder", async (t) => {
  const others: readonly ContainerSpec[] = [
    { Image: 'prodrigestivill/postgres-backup-local' },
    { Image: 'own', Args: ['--daily'], Env: [`PGDATA=${PG}`] },
    { Args: ['sleep', 'infinity'] },
    { Args: ['pg_dump', '-U', 'postgres', 'postgres'] },
    { Args: ['postgres', '--version'] },
    { Args: ['--help'] },
    { Command: ['/backup.sh'], Args: ['postgres'] },
    { Command: ['/backup-entrypoint.sh'] },
    { Command: ['/entrypoint.sh', '--user', 'postgres'] },
    { Command: ['gosu', 'postgres', 'psql'] },
    { Command: ['su', 'postgres'] },
    { Command: ['su', 'postgres', '-c', 'pg_dumpall'] },
    sh('echo "waiting; postgres is down"; pg_dump \\\n postgres # ; postgres'),
    sh('cat >/databases <<EOF\npostgres\nEOF\nbackup'),
    { Image: 'own', Command: ['/entrypoint.sh'], Args: ['postgres'] },
    { Image: 'own', Args: ['/backups/postgres'] },
    { Image: 'registry.test/tools/backup/postgres' },
    { Command: ['bash', '/backup.sh', '-c', 'postgres'] },
    sh('pg_basebackup -D /b/$(date +%F) -U postgres'),
    sh('pg_dump -f "/b/$(date "+%F; postgres")" 2>&1 postgres'),
    sh('pg_dump -f >(gzip) postgres; A=`id postgres -u`'),
    sh('DBS=(postgres app); sleep 9'),
    sh('case $db in template0|postgres) continue;;\n postgres) break;; esac'),
    sh('[[ $db =~ app|postgres ]]'),
    sh('postgres -C data_directory; sleep 99'),
    sh('export PGDATA=/tmp/trial; postgres'),
    sh(`cp -a ${PG} /tmp/copy && exec postgres -D /tmp/copy`),
    sh(`postgres -D ${PG}/$HOSTNAME`),
  ]
  for (const one of others) t.equal(dataOf(one), undefined, JSON.stringify(one))
})

t.test('the directory follows from the mount, its subpath, PGDATA and the options', async (t) => {
  const cases: readonly (readonly [ContainerSpec, string | undefined])[] = [
    [{ Mounts: [at(PG, { Type: 'bind', Source: '/srv/pg' })] }, '/srv/pg:'],
    [{ Env: [`PGDATA=${PG}/b/`], Mounts: [at(PG, { VolumeOptions: { Subpath: 'a' } })] }, 'data:a/b'],
    [{ Mounts: [at('/var/lib/postgresql', { Source: 'home' }), at(PG)] }, 'data:'],
    [{ Env: ['PGDATA=/v/a'], Args: ['-D', '/v/b'], Mounts: [at('/v')] }, 'data:b'],
    [{ Env: ['PGDATA=/v/a'], ...sh('postgres -D "$PGDATA"'), Mounts: [at('/v')] }, 'data:a'],
    [{ Image: 'mysql', Args: ['--datadir=/v/a'], Mounts: [at('/v')] }, 'data:a'],
    [{ Image: 'bitnami/postgresql', Mounts: [at('/bitnami/postgresql')] }, 'data:data'],
    [{ Image: 'postgres:18.1-alpine', Mounts: [at('/var/lib/postgresql')] }, 'data:18/docker'],
    [{ Image: 'pgvector/pgvector:pg18', Mounts: [at('/var/lib/postgresql/18/docker')] }, 'data:'],
    [{ Image: 'timescale/timescaledb-ha', Mounts: [at('/home/postgres/pgdata')] }, 'data:data'],
    [{ Env: ['PGDATA=/elsewhere'] }, undefined],
    [{ Mounts: [at('/var/run/postgresql')] }, undefined],
    [{ Mounts: [at(PG, { ReadOnly: true })] }, undefined],
    [{ Mounts: [at('/var/lib'), { Type: 'tmpfs', Target: PG }] }, undefined],
  ]
  for (const [one, data] of cases) t.equal(dataOf(one), data, JSON.stringify(one))
})

t.test('one-shot work is no server if it starts one only after || or inside if', async (t) => {
  const verdicts = (script: string): readonly boolean[] =>
    [false, true].map(
      (isOneShot) => !!databaseRole({ ...sh(script), Mounts: [at(PG)] }, {}, { isOneShot: () => isOneShot }),
    )
  for (const script of [
    'test -e $PGDATA/PG_VERSION || postgres --single',
    'a||postgres',
    'a || # empty\n\n postgres',
    '[[ -e a ]] || echo sql | gosu postgres postgres --single',
    'a || initdb &&\n postgres',
    'a || { initdb; postgres; }',
    'a || (initdb\npostgres)',
    'a || for b in c d; do b; postgres; done',
    'a || while b; c; do postgres; done',
    'a || case $1 in b) c;; *) postgres;; esac',
    'if a; then postgres; fi',
    'if [[ a ]]\nthen\n b\nelse\n postgres\nfi',
    'if a; then b; elif c; then d; postgres; fi',
    'if a; then if b; then c; fi; echo fi; "fi"; postgres; fi',
    'for a in b; do if c; then d; postgres; fi; done',
    'a || postgres --single; if b; then postgres; fi',
    'a || sh -c "initdb; postgres"',
    'su postgres -c "a || postgres"',
  ])
    t.same(verdicts(script), [true, false], script)
  for (const script of [
    'postgres --single || true',
    'initdb && postgres',
    'a || b; postgres',
    'a || [[ b ]]\npostgres',
    'a || b & postgres',
    'a || { b; }; postgres',
    '(a || b) && postgres',
    'a || for b in c; do d; done; postgres',
    'a || case $1 in b) c;; esac; postgres',
    'case $1 in a) b || c;; *) postgres;; esac',
    '[[ a || b ]] && postgres',
    'echo if "||"; echo do if; postgres',
    'if a; then b; fi\npostgres',
    'if a; then postgres --single; fi; exec postgres',
    'sh -c "a || postgres"; postgres',
  ])
    t.same(verdicts(script), [true, true], script)
})

t.test(
  'a configuration file leaves the directory of MongoDB and MySQL in doubt, unless an option names it',
  async (t) => {
    const Mounts = [at(PG), at('/data/db'), at('/var/lib/mysql')]
    const doubt = (line: string) => databaseRole({ ...sh(line), Mounts }, {})?.mayBeElsewhere
    for (const line of [
      'mongod --config /c',
      'mongod --config=/c',
      'mongod -f /c',
      'mysqld --defaults-file=/c',
      'mariadbd --defaults-extra-file=/c',
      'mysqld_safe --defaults-group-suffix=2',
    ])
      t.equal(doubt(line), true, line)
    for (const line of [
      'mongod --configsvr --fork',
      'mongod -f /c --dbpath /data/db',
      'mysqld --defaults-file=/c --datadir=/var/lib/mysql',
      'mysqld --default-time-zone=UTC',
      'postgres --config-file=/c',
    ])
      t.equal(doubt(line), false, line)
  },
)

t.test('one-shot work that prepares the data is no second database when it gets another name', async (t) => {
  const TaskTemplate = { ContainerSpec: { ...sh('a || postgres --single'), Mounts: [at(PG)] } }
  const isDatabase = (more: ServiceSpec, ...others: readonly ServiceSpec[]) =>
    secondWriters([{ Name: 'new', TaskTemplate, ...more }, ...others], ['new'], [{ Name: 'old', TaskTemplate }])[0]
      ?.isDatabase
  t.ok(isDatabase({}))
  t.notOk(isDatabase({ Mode: { ReplicatedJob: {} } }))
  t.notOk(isDatabase({}, { Name: 'db', Labels: { [DEPENDS_ON_LABEL]: 'new:completed' } }))
})
