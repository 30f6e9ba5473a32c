// What people do to a database every day. Each command ends with the steps that bring the database back.

import assert from 'node:assert/strict'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { LedgerDatabase, LedgerSite, Server, Storage } from './ledger-database.ts'
import { POSTGRES } from './ledger-programs.ts'

export interface LedgerCommand {
  readonly name: string
  /** how many cards it has in the deck; slow commands have one */
  readonly weight: number
  readonly only?: readonly Storage[]
  /** `node`: the other databases notice it too. `damage`: a second server has run, which the cluster could not prevent. */
  readonly effect?: 'node' | 'damage'
  readonly run: (db: LedgerDatabase, server: Server) => Promise<unknown>
}

const DEPLOY = 'stack deploy --resolve-image never -c compose.yaml'
const COMPOSE = 'docker compose -f no-network.yaml'
/** For Compose and `stack deploy`, a project's folder is other data than its volume. */
const SAME_DATA: readonly Storage[] = ['volume', 'bind']

const OF_PROJECTS: readonly LedgerCommand[] = [
  ...['start-first', 'stop-first'].map(
    (order): LedgerCommand => ({
      name: `up with ${order}`,
      weight: 3,
      run: (db) => {
        db.edit(order)
        return db.up()
      },
    }),
  ),
  {
    name: 'stack deploy',
    weight: 4,
    run: async (db) => {
      db.edit()
      const { code, stderr } = await db.user().attempt(`swarmctl ${DEPLOY} -q ${db.stack}`)
      if (db.storage === 'folder') assert.match(stderr, /--leave-volume/)
      else assert.equal(code, 0, stderr)
    },
  },
  {
    name: 'docker stack deploy',
    weight: 2,
    only: SAME_DATA,
    run: async (db, server) => {
      db.edit()
      await db.user().type(`docker -H ${db.socket()} ${DEPLOY} -d ${db.stack}`)
      await replaced(db, server)
    },
  },
  {
    name: 'up, stack rollback',
    weight: 2,
    run: async (db) => {
      await db.up()
      db.edit()
      await db.up()
      await db.user().type(`swarmctl stack rollback -q ${db.stack}`)
    },
  },
  {
    name: 'down, up',
    weight: 3,
    run: (db) =>
      db
        .user()
        .type('swarmctl down')
        .then(() => db.up()),
  },
  { name: 'swarmctl compose restart', weight: 2, run: (db) => db.user().type('swarmctl compose restart') },
  {
    name: 'swarmctl compose down SERVICE, up',
    weight: 2,
    run: (db) =>
      db
        .user()
        .type(`swarmctl compose down ${db.key}`)
        .then(() => db.up()),
  },
  {
    name: 'rename, up',
    weight: 2,
    run: async (db) => {
      const old = rename(db)
      await assert.rejects(db.up('-f no-port.yaml'), new RegExp(`Two writers damage .* service rm ${old}`))
      await db.user().type(`swarmctl service rm ${old}`)
      await db.up()
    },
  },
  {
    name: 'rename, stack deploy',
    weight: 1,
    only: SAME_DATA,
    run: async (db) => {
      const old = rename(db)
      await db.user().type(`swarmctl stack deploy -d --resolve-image never -c no-port.yaml ${db.stack}`)
      await waitsFor(db, old)
      await db.user().type(`swarmctl service rm ${old}`)
      await db.server()
      await db.up()
    },
  },
]

const OF_SERVICES: readonly LedgerCommand[] = ['swarmctl', 'docker'].flatMap((program): readonly LedgerCommand[] => {
  const line = (db: LedgerDatabase, words: string): string => `DOCKER_HOST=${db.socket()} ${program} service ${words}`
  const service = (db: LedgerDatabase, words: string): Promise<string> => db.user().type(line(db, words))
  return [
    {
      name: `${program} service update, rollback`,
      weight: 2,
      run: async (db, server) => {
        await service(db, `update -d --force --update-order start-first ${db.service}`)
        const next = await replaced(db, server)
        await service(db, `rollback -d ${db.service}`)
        await replaced(db, next)
      },
    },
    {
      name: `${program} service scale to 0`,
      weight: 3,
      run: async (db) => {
        await service(db, `scale -d ${db.service}=0`)
        await service(db, `scale -d ${db.service}=1`)
      },
    },
    {
      name: `${program} service scale to 2`,
      weight: 1,
      // On another node, the second replica would count as a member of a database cluster, with data of its own.
      run: (db, { host }) =>
        db.onlyOn(host, async () => {
          const { code, stderr } = await db.user().attempt(line(db, `scale -d ${db.service}=2`))
          // A second PostgreSQL could start empty on the paused node.
          if (db.site.program === POSTGRES && stderr.includes('is a single database server'))
            return assert.equal(code, 1)
          // After `up`, replicas share a volume, so the second could never start.
          if (code !== 0 && db.storage !== 'bind') return assert.match(stderr, /only one database server runs on/)
          assert.equal(code, 0, stderr)
          await waitsFor(db, db.service)
          await service(db, `scale -d ${db.service}=1`)
          await db.server()
        }),
    },
  ]
})

const OF_CONTAINERS: readonly LedgerCommand[] = (['engine', 'swarmd'] as const).flatMap(
  (to): readonly LedgerCommand[] => {
    const docker = async (verb: string, { host, id }: Server): Promise<void> => {
      const { code, stderr } = await host.docker([...verb.split(' '), id], { to })
      // The cluster may keep an ended container from starting.
      if (!verb.endsWith('start')) assert.equal(code, 0, stderr)
    }
    return [
      { name: `docker restart at ${to}`, weight: 4, run: (_, server) => docker('restart', server) },
      { name: `docker kill at ${to}`, weight: 2, run: (_, server) => docker('kill', server) },
      { name: `docker rm -f at ${to}`, weight: 2, run: (_, server) => docker('rm -f', server) },
      {
        name: `docker stop, start at ${to}`,
        weight: 2,
        run: (_, server) => docker('stop', server).then(() => docker('start', server)),
      },
      {
        name: `docker stop, later start at ${to}`,
        weight: 3,
        run: async (db, server) => {
          await docker('stop', server)
          await db.audit()
          await docker('start', server)
        },
      },
    ]
  },
)

const OF_OTHER_SERVERS: readonly LedgerCommand[] = [
  {
    name: 'docker compose up, which is refused',
    weight: 2,
    run: (db, { host }) =>
      assert.rejects(db.user(host).type('docker compose -f no-port.yaml up -d'), /create the container through/),
  },
  {
    name: 'a rescue container while the manager is away',
    weight: 1,
    run: async (db, { host, id }) => {
      const [manager] = db.site.nodes
      await manager.stopSwarmd()
      await db.user(host).type(`docker stop ${id}; ${rescue(db)}`)
      await manager.startSwarmd()
      await waitsFor(db, `${db.stack}-rescue`)
      await db.user(host).type(`docker stop ${db.stack}-rescue; docker rm ${db.stack}-rescue`)
    },
  },
  {
    name: 'docker compose up while the service is stopped',
    weight: 1,
    only: SAME_DATA,
    run: async (db, { host }) => {
      await db.user().type(`swarmctl service scale -d ${db.service}=0`)
      await db.waitFor('no server', async () => (await db.containers()).length === 0)
      await db.user(host).type(`${COMPOSE} up -d; swarmctl service scale -d ${db.service}=1`)
      await waitsFor(db, `${db.stack}-${db.key}-1`)
      await db.user(host).type(`${COMPOSE} rm -fs`)
    },
  },
  {
    name: 'docker compose restart, down',
    weight: 2,
    run: (db, { host }) => db.user(host).attempt('docker compose restart; docker compose down'),
  },
  {
    name: 'docker compose up beside the server',
    weight: 1,
    only: SAME_DATA,
    effect: 'damage',
    run: (db, { host }) => intrude(db, host, `${COMPOSE} up -d`, `${db.stack}-${db.key}-1`),
  },
  {
    name: 'docker run beside the server',
    weight: 1,
    effect: 'damage',
    run: (db, { host }) => intrude(db, host, rescue(db), `${db.stack}-rescue`),
  },
]

const OF_NODES: readonly LedgerCommand[] = [
  {
    name: 'drain',
    weight: 2,
    effect: 'node',
    run: async (db, server) => {
      const { name } = server.host
      await db.user().type(`swarmctl node update --availability drain ${name}`)
      if (db.storage === 'bind') await waitsFor(db, db.source)
      else await replaced(db, server)
      await db.user().type(`swarmctl node update --availability active ${name}`)
    },
  },
  {
    name: 'drain, swarm leave',
    weight: 1,
    only: ['bind'],
    effect: 'node',
    run: async (db, { host }) => {
      await db.user().type(`swarmctl node update --availability drain ${host.name}`)
      await waitsFor(db, db.source)
      const { code, stderr } = await host.swarmctl(['swarm', 'leave'])
      assert(code !== 0 && stderr.includes(db.source), stderr)
      await db.user().type(`swarmctl node update --availability active ${host.name}`)
    },
  },
  {
    name: 'reboot',
    weight: 2,
    effect: 'node',
    run: async (db, { host }) => {
      await host.powerOff()
      if (host.role === 'worker') await db.waitFor('advice for the lost node', () => db.problemWith(host.name))
      await host.boot({ swarmd: false })
      await mountSrv(db.site, host)
      await host.startSwarmd()
    },
  },
  { name: 'restart of the engine', weight: 1, effect: 'node', run: (_, { host }) => host.restartEngine() },
  { name: 'restart of swarmd', weight: 1, effect: 'node', run: (_, { host }) => host.restartSwarmd() },
]

export const LEDGER_COMMANDS: readonly LedgerCommand[] = [
  ...OF_PROJECTS,
  ...OF_SERVICES,
  ...OF_CONTAINERS,
  ...OF_OTHER_SERVERS,
  ...OF_NODES,
]

/** The hosts of a lab share their files, so each mounts another folder there. */
export async function mountSrv({ srv }: LedgerSite, host: LabHost): Promise<void> {
  const { code, stderr } = await host.exec([
    'sh',
    '-ec',
    'mkdir -p $0 $1; mount --bind $0 $1',
    `${srv}-${host.name}`,
    srv,
  ])
  assert.equal(code, 0, stderr)
}

/** @returns the service's old name */
function rename(db: LedgerDatabase): string {
  const old = db.service
  db.key = db.key === 'db' ? 'pg' : 'db'
  db.edit()
  return old
}

function replaced(db: LedgerDatabase, old: Server): Promise<Server> {
  return db
    .waitFor('another server', async () => (await db.containers()).some(({ id }) => id !== old.id))
    .then(() => db.server())
}

function rescue({ stack, source, site }: LedgerDatabase): string {
  const { directory, image, command } = site.program
  return `docker run -d --name ${stack}-rescue --network none -v ${source}:${directory} ${[image, ...command].join(' ')}`
}

/** A task does not start, and `status` names the cause. */
async function waitsFor(db: LedgerDatabase, culprit: string): Promise<void> {
  const hasTwo = async (): Promise<boolean> => (await db.containers()).length > 1
  await db.waitFor(
    `advice about ${culprit}`,
    async () => (await hasTwo()) || (await db.problemWith(culprit)) !== undefined,
  )
  assert(!(await hasTwo()), 'two servers run')
}

async function intrude(db: LedgerDatabase, host: LabHost, line: string, container: string): Promise<void> {
  await db.user(host).type(line)
  await db.waitFor('a critical problem', async () => (await db.problemWith(container))?.Severity === 'critical')
  await db.user(host).type(`docker rm -f ${container}`)
}
