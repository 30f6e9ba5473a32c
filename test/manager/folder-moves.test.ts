// The move of a folder, with the production leader and workers on simulated machines.

import t from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { allObjects, OBJECT_KINDS } from '../../src/api/kinds/kinds.ts'
import type { Volume } from '../../src/api/objects.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { createService, removeService } from '../../src/manager/control/services/services.ts'
import { moveFolder } from '../../src/manager/control/volumes/move-folder.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { removeVolume } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { moveVolume, stopMove } from '../../src/manager/control/volumes/volumes.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { BoundedClock } from '../sim/cases/bounded-clock.ts'
import { CaseCluster } from '../sim/cases/case-cluster.ts'
import type { CaseNode } from '../sim/cases/case-node.ts'
import { changeNode, changeService, rebalance } from '../sim/cases/perform.ts'
import { quickTest, soakTest } from '../support/soak.ts'

const WIKI = '/srv/wiki'
const SETTLE_MS = 40_000

/** @param mounts such as "/srv/wiki index:copied /srv/site:ro" */
function service(Name: string, mounts: string, more: ServiceSpec = {}): ServiceSpec {
  const Mounts = mounts.split(' ').map((text, at): MountSpec => {
    const [Source = '', mode] = text.split(':')
    const kind = Source.startsWith('/')
      ? ({ Type: 'bind', BindOptions: { CreateMountpoint: true } } as const)
      : ({ Type: 'volume' } as const)
    const labels = mode === 'copied' && { VolumeOptions: { Labels: { 'io.swarmctl.copies': '1' } } }
    return { ...kind, ...labels, Source, Target: `/data${at}`, ReadOnly: mode === 'ro' }
  })
  return { Name, ...more, TaskTemplate: { ContainerSpec: { Image: 'main:v0', Mounts }, ...more.TaskTemplate } }
}

/** The services begin on n1, where their folders have files. */
async function start(...specs: readonly ServiceSpec[]) {
  const fail = (error: unknown): void => void t.fail(errorMessage(error))
  const clock = new BoundedClock(fail)
  const given = { seed: 1, nodes: 3, hasLeftovers: false, services: [], steps: [] }
  const cluster = new CaseCluster({ given, clock, log: () => silentLog, fail })
  const { store } = cluster
  const [n1, n2, n3] = cluster.nodes as [CaseNode, CaseNode, CaseNode]
  const settle = (): Promise<void> => clock.advance(SETTLE_MS)
  /** Resolves with the refusal; empty if there is none. */
  const command = (work: Promise<unknown>): Promise<string> =>
    clock.wait(
      work.then(() => '', errorMessage),
      SETTLE_MS,
    )
  const deploy = (spec: ServiceSpec): Promise<string> => command(createService(cluster.request(), spec, ''))
  const setAvailability = (name: string, Availability: 'active' | 'pause' | 'drain') =>
    command(changeNode(cluster, name, { Availability }))
  cluster.start()
  await clock.advance(1_000)
  for (const name of ['n2', 'n3']) await setAvailability(name, 'pause')
  for (const spec of specs) {
    for (const { Type, Source = '' } of spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
      if (Type === 'bind') n1.folders.set(Source, [{ id: Source, name: Source, wallMs: 0 }])
    await deploy(spec)
  }
  await settle()
  for (const name of ['n2', 'n3']) await setAvailability(name, 'active')
  await settle()
  return {
    cluster,
    clock,
    store,
    n1,
    n2,
    n3,
    settle,
    command,
    deploy,
    setAvailability,
    move: (path = WIKI, to = 'n2') => command(moveFolder(cluster.maintenance(), `n1/${path}`, to)),
    /** Stops the services' tasks, or starts one of each. */
    scale: async (Replicas: number, ...names: readonly string[]) => {
      for (const name of names) {
        const old = store.byName('service', name)!
        const spec = { ...old.spec, Mode: { Replicated: { Replicas } } }
        await command(cluster.request().proposer.propose([updateTo({ ...old, spec })]))
      }
      await settle()
    },
    copy: (...paths: readonly string[]) => {
      for (const path of paths) n2.folders.set(path, n1.folders.at(path))
      return settle()
    },
    use: (path = WIKI) => command(useVolume(cluster.maintenance(), `n2/${path}`)),
    record: (): Volume => store.volumesNamed(WIKI)[0]!,
    moving: () =>
      store
        .list('volume')
        .flatMap(({ spec, move }) => (move ? spec.Name : []))
        .sort(),
    places: () =>
      store
        .list('task')
        .flatMap(({ serviceName, nodeId, status }) => (status.state === 'running' ? `${serviceName}@${nodeId}` : []))
        .sort()
        .join(' '),
  }
}

const namesOn = ({ folders }: CaseNode): readonly string[] =>
  folders
    .all()
    .flatMap(([path]) => (path.startsWith(WIKI) ? path.replace(/-\d{8}-\d{6}/, '') : []))
    .sort()
const idsIn = ({ folders }: CaseNode, prefix: string): readonly string[] =>
  folders.all().flatMap(([path, writes]) => (path.startsWith(prefix) ? writes.map(({ id }) => id) : []))

t.test('a folder moves with its volume, its writers and its readers, and both old folders are kept', async (t) => {
  const { n1, n2, move, settle, places, store } = await start(
    service('wiki', `${WIKI} index`),
    service('cron', WIKI),
    service('search', `${WIKI}:ro`),
  )
  n2.folders.set(WIKI, [{ id: 'other', name: WIKI, wallMs: 0 }])
  t.equal(await move(), '')
  await settle()
  t.equal(places(), 'cron@n2 search@n2 wiki@n2')
  t.same(
    [namesOn(n1), namesOn(n2), idsIn(n2, `${WIKI}.replaced`)],
    [[`${WIKI}.moved`], [WIKI, `${WIKI}.replaced`], ['other']],
  )
  const old = idsIn(n1, WIKI)
  t.same(
    n2.folders
      .at(WIKI)
      ?.slice(0, old.length)
      .map(({ id }) => id),
    old,
  )
  t.same(
    [...store.volumesNamed(WIKI), ...store.volumesNamed('index')].map(({ nodeId }) => nodeId),
    ['n2', 'n2'],
  )
})

t.test(
  'a parent, its other parts and the other folders of their replicas go along, but not logs or neighbours',
  async (t) => {
    const logs = service('pages', `${WIKI}/pages /srv/keys /srv/logs`)
    const Mounts = logs.TaskTemplate!.ContainerSpec!.Mounts!.map((one) =>
      one.Source === '/srv/logs' ? { ...one, Target: '/var/log/app' } : one,
    )
    const pages = { ...logs, TaskTemplate: { ContainerSpec: { Image: 'main:v0', Mounts } } }
    const { move, moving, store } = await start(
      pages,
      service('all', WIKI),
      service('files', `${WIKI}/files`),
      service('shop', `${WIKI}2`),
    )
    t.equal(await move(`${WIKI}/files/`), '')
    t.same(moving(), ['/srv/keys', WIKI, `${WIKI}/files`, `${WIKI}/pages`])
    t.same(
      store
        .list('volume')
        .flatMap(({ spec, movedFolder }) => (movedFolder ? spec.Name : []))
        .sort(),
      ['/srv/keys', WIKI],
    )
  },
)

t.test('a reader of a parent follows once the target has that parent', async (t) => {
  const { n2, move, settle, places } = await start(service('php', `${WIKI}/uploads`), service('web', `${WIKI}:ro`))
  t.match(await move(`${WIKI}/uploads`), `web reads it as a part of ${WIKI}, which node n2 lacks`)
  n2.folders.set(WIKI, [{ id: 'code', name: WIKI, wallMs: 0 }])
  await settle()
  t.equal(await move(`${WIKI}/uploads`), '')
  await settle()
  t.equal(places(), 'php@n2 web@n2')
})

t.test('a reader on the target starts once more, when the folder is there', async (t) => {
  const free = { Labels: { 'io.swarmctl.binds': 'anywhere' } }
  const { store, deploy, move, settle, setAvailability, places } = await start(service('wiki', WIKI, free))
  await setAvailability('n3', 'pause')
  await deploy(service('search', `${WIKI}:ro`, free))
  await settle()
  t.equal(places(), 'search@n2 wiki@n1')
  t.equal(await move(), '')
  await settle()
  t.same([places(), store.tasksOfService(store.byName('service', 'search')!.id).length], ['search@n2 wiki@n2', 2])
})

t.test('a folder that is given up stays so, although its last task still runs', async (t) => {
  const spec = service('wiki', WIKI, { Labels: { 'io.swarmctl.backup.binds': 'true' } })
  const { cluster, store, command, settle, places } = await start(spec)
  const TaskTemplate = { ...spec.TaskTemplate, Placement: { Constraints: ['node.id==n2'] } }
  await command(changeService(cluster, 'wiki', () => ({ ...spec, TaskTemplate })))
  await settle()
  t.equal(places(), 'wiki@n1')
  t.equal(await command(removeVolume(cluster.maintenance(), `n1/${WIKI}`, true)), '')
  await settle()
  t.same([places(), store.volumesNamed(WIKI).map(({ nodeId }) => nodeId)], ['wiki@n2', ['n2']])
})

t.test('a folder that is given up stays so while the replica still waits for a volume', async (t) => {
  const spec = service('wiki', `${WIKI} index`, { Labels: { 'io.swarmctl.binds': 'stay' } })
  const { cluster, clock, store, command, settle } = await start(spec)
  const TaskTemplate = { ...spec.TaskTemplate, Placement: { Constraints: ['node.id==n2'] } }
  await command(changeService(cluster, 'wiki', () => ({ ...spec, TaskTemplate })))
  await settle()
  t.equal(await command(removeVolume(cluster.maintenance(), `n1/${WIKI}`, true)), '')
  await clock.wait(cluster.elect(), SETTLE_MS)
  await settle()
  t.same(store.volumesNamed(WIKI), [])
})

t.test('an old folder whose disk was missing is renamed when that is back', async (t) => {
  const path = '/mnt/disk/wiki'
  const { clock, store, n1, move, settle } = await start(service('wiki', path))
  await move(path)
  for (let ms = 0; ms < SETTLE_MS && store.volumesNamed(path)[0]?.move?.phase !== 'installing'; ms++)
    await clock.advance(1)
  n1.powerOff()
  await settle()
  n1.folders.unmount()
  n1.powerOn()
  await settle()
  n1.folders.mount()
  await settle()
  t.same([store.volumesNamed(path)[0]?.nodeId, n1.folders.at(path)], ['n2', undefined])
})

t.test('a wait offers no move of a folder whose disk is missing', async (t) => {
  const { store, n1, scale, settle, setAvailability } = await start(service('wiki', '/mnt/disk/wiki'))
  await scale(0, 'wiki')
  n1.folders.unmount()
  await setAvailability('n1', 'drain')
  await scale(1, 'wiki')
  await settle()
  const { error } = store.list('task').find(({ nodeId }) => nodeId === '')!.status
  t.match(error, 'the directory cannot move, because its node lacks the disk of /mnt/disk/wiki: mount it first')
  t.notMatch(error, 'volume move')
})

t.test('no drain, rebalancing, gathering or move of a volume takes a folder or its volume', async (t) => {
  const { cluster, store, n1, command, deploy, settle, setAvailability, move, moving, places } = await start(
    service('wiki', `${WIKI} index`),
    service('search', 'index'),
  )
  const seen = new Set<string>()
  store.subscribe(() => {
    for (const name of moving()) seen.add(name)
  })
  t.match(
    await command(moveVolume(cluster.request(), 'index', 'n2')),
    `\`swarmctl volume move n1/${WIKI} n2\`, which moves both`,
  )
  await command(rebalance(cluster, true))
  const onN3 = { TaskTemplate: { Placement: { Constraints: ['node.id==n3'] } } }
  await deploy(service('reports', 'reports', onN3))
  await settle()
  await deploy(service('export', 'index reports'))
  await settle()
  await command(removeService(cluster.request(), 'export'))
  await setAvailability('n1', 'drain')
  await settle()
  t.same([[...seen], namesOn(n1), places()], [[], [WIKI], 'reports@n3'])
  t.equal(await move(), '')
  await settle()
  t.equal(places(), 'reports@n3 search@n2 wiki@n2')
})

t.test('a volume beside a folder keeps getting copies, but none takes over', async (t) => {
  const { store, n1, clock, places } = await start(service('wiki', `${WIKI} index:copied`))
  const index = (): Volume => store.volumesNamed('index')[0]!
  t.match(index(), { copies: { length: 1 }, problem: undefined })
  n1.powerOff()
  await clock.advance(600_000)
  t.same([index().nodeId, places().includes('n2'), places().includes('n3')], ['n1', false, false])
})

t.test('what cannot work is refused before any change', async (t) => {
  const pinned = { TaskTemplate: { Placement: { Constraints: ['node.id==n1'] } } }
  const { cluster, store, n1, n2, move, moving, command, deploy, settle } = await start(
    service('wiki', WIKI),
    service('system', '/etc/ssh'),
    service('disk', '/mnt/disk'),
    service('shop', '/srv/shop'),
    service('pinned', '/srv/shop:ro', pinned),
  )
  t.match(await move('/etc/ssh'), '/etc/ssh belongs to the system')
  t.match(await move('/mnt/disk'), /is a mount point.*`swarmctl volume use n2\/\/mnt\/disk`/)
  t.match(await move('/srv/shop'), 'pinned cannot run there: scheduling constraints')
  t.match(await move('/srv/none'), 'no such volume; the cluster knows only the folders')
  await deploy(service('rival', `${WIKI}/part`, { TaskTemplate: { Placement: { Constraints: ['node.id==n3'] } } }))
  await settle()
  t.match(await move(WIKI, 'n3'), 'rival writes to files of its own there')
  const featureLevel = LEVELS.folderMoves - 1
  await command(
    cluster.request().proposer.propose([updateTo({ ...store.get('node', 'n2')!, olderLevel: featureLevel })]),
  )
  t.match(await move(), 'node n2 cannot move folders: upgrade its swarmd')
  store.restore(
    store.index,
    OBJECT_KINDS.flatMap((kind) => store.list(kind)).map((one) =>
      one.kind === 'cluster' ? { ...one, featureLevel } : one,
    ),
  )
  t.match(await move(), 'the move of a folder needs feature level 18')
  t.same([moving(), namesOn(n1), namesOn(n2)], [[], [WIKI], []])
})

t.test('no folder goes into the mount point of a missing disk', async (t) => {
  const [own, other] = ['/mnt/disk/wiki', '/mnt/disk/other']
  const { n2, move, use, copy, scale, deploy, settle } = await start(service('wiki', own))
  await deploy(service('other', other, { TaskTemplate: { Placement: { Constraints: ['node.id==n2'] } } }))
  await settle()
  await scale(0, 'wiki', 'other')
  n2.folders.unmount()
  await settle()
  const refusal = `lacks the disk at /mnt/disk, which would hide these files: mount it first, or give up its data with \`swarmctl volume rm --force n2/${other}\``
  t.match(await move(own), refusal)
  await copy(own)
  t.match(await use(own), refusal)
  n2.folders.set(own, undefined)
  n2.folders.mount()
  await settle()
  t.equal(await move(own), '')
})

for (const isCutOff of [false, true])
  t.test(`a volume follows its replica to a copy by hand${isCutOff ? ', when its node is back' : ''}`, async (t) => {
    const { n1, use, copy, scale, settle, places, store } = await start(service('wiki', `${WIKI} index`))
    await scale(0, 'wiki')
    await copy(WIKI)
    if (isCutOff) n1.powerOff()
    await settle()
    t.equal(await use(), '')
    await scale(1, 'wiki')
    if (isCutOff) {
      t.equal(places(), '')
      n1.powerOn()
    }
    await settle()
    t.equal(places(), 'wiki@n2')
    t.match(store.volumesNamed(WIKI), [{ nodeId: 'n2', slots: [{ isChosen: undefined }] }])
  })

t.test('a choice outlasts the return of the node that was down', async (t) => {
  const { n1, use, copy, scale, settle, places } = await start(service('wiki', WIKI))
  n1.powerOff()
  await scale(0, 'wiki')
  await copy(WIKI)
  t.equal(await use(), '')
  n1.powerOn()
  await settle()
  await scale(1, 'wiki')
  t.equal(places(), 'wiki@n2')
})

t.test('a copy by hand must have the folders that a move takes along', async (t) => {
  const [part, extra] = [`${WIKI}/uploads`, '/srv/extra']
  const { n2, use, copy, scale, settle, places } = await start(
    service('wiki', WIKI),
    service('php', `${part} ${extra}`),
  )
  await scale(0, 'wiki')
  await copy(WIKI)
  t.match(await use(), 'php still runs')
  await scale(0, 'php')
  t.match(await use(), `${part} must go with it, but it does not exist`)
  await copy(part)
  t.match(await use(part), `it is a part of n1/${WIKI}: copy all of that, and run \`swarmctl volume use n2/${WIKI}\``)
  t.match(await use(), `${extra} must go with it, but it does not exist`)
  n2.folders.set(extra, [{ id: 'outdated', name: extra, wallMs: 0 }])
  await settle()
  t.match(await use(), `${extra} must go with it, but it has other files there`)
  await copy(extra)
  t.same([await use(), await use(part)], ['', ''])
  await scale(1, 'wiki', 'php')
  t.equal(places(), 'php@n2 wiki@n2')
})

t.test('readers follow a copy by hand, and the answer names those that cannot', async (t) => {
  const { cluster, clock, copy, scale, places } = await start(
    service('wiki', WIKI),
    service('search', `${WIKI}:ro`),
    service('pinned', `${WIKI}:ro`, { TaskTemplate: { Placement: { Constraints: ['node.id==n1'] } } }),
  )
  await scale(0, 'wiki')
  await copy(WIKI)
  t.same((await clock.wait(useVolume(cluster.maintenance(), `n2/${WIKI}`), SETTLE_MS)).Staying, ['pinned'])
  await scale(1, 'wiki')
  t.equal(places(), 'pinned@n1 search@n2 wiki@n2')
})

t.test('a reader with logs follows a copy by hand', async (t) => {
  const { TaskTemplate: task, ...web } = service('web', `${WIKI}:ro /srv/logs`)
  const Mounts = task!.ContainerSpec!.Mounts!.map((one) => (one.ReadOnly ? one : { ...one, Target: '/var/log/web' }))
  const { cluster, clock, copy, scale, places } = await start(service('wiki', WIKI), {
    ...web,
    TaskTemplate: { ContainerSpec: { Image: 'main:v0', Mounts } },
  })
  await scale(0, 'wiki')
  await copy(WIKI)
  t.same((await clock.wait(useVolume(cluster.maintenance(), `n2/${WIKI}`), SETTLE_MS)).Staying, undefined)
  await scale(1, 'wiki')
  t.equal(places(), 'web@n2 wiki@n2')
})

for (const way of ['move', 'copy by hand'])
  t.test(`a cluster that is restored from before a ${way} finds the folder`, async (t) => {
    const { cluster, clock, store, n2, move, use, copy, scale, settle, places } = await start(service('wiki', WIKI))
    const [index, objects] = [store.index, allObjects(store)]
    if (way === 'move') await move()
    else {
      await scale(0, 'wiki')
      await copy(WIKI)
      await use()
      await scale(1, 'wiki')
    }
    await settle()
    const written = n2.folders.at(WIKI)!
    const elected = cluster.rebootLeader(5_000)
    await clock.advance(1_000)
    store.restore(store.index + 1, objects)
    store.apply(store.index, clock.wallMs(), newHistory(store, 'restored', index))
    await clock.wait(elected, SETTLE_MS)
    await settle()
    t.equal(places(), 'wiki@n2')
    t.same(n2.folders.at(WIKI)?.slice(0, written.length), written)
  })

t.test('a service that begins to use a part of the folder ends the move', async (t) => {
  const { store, n1, move, settle, record, cluster, command } = await start(service('wiki', WIKI))
  await move()
  const { slots } = record()
  const part = newVolume('part', {
    spec: { Name: `${WIKI}/part`, Labels: {} },
    nodeId: 'n1',
    storage: 'fixed',
    slots: [{ ...slots[0]!, service: 'late' }],
  })
  await command(cluster.request().proposer.propose([{ kind: 'create', object: part }]))
  await settle()
  t.match(record(), { nodeId: 'n1', problem: { message: /late has begun to use its files/ } })
  t.same([namesOn(n1), store.get('volume', 'part')?.nodeId], [[WIKI], 'n1'])
})

const STEPS: Readonly<Record<string, (folder: Volume, target: CaseNode) => boolean>> = {
  copying: ({ move }) => move?.phase === 'copying',
  stopping: ({ move }) => move?.phase === 'stopping',
  installing: ({ move }) => move?.phase === 'installing',
  installed: (_, target) => target.folders.at(WIKI)?.[0]?.id === WIKI,
  recorded: ({ nodeId }) => nodeId === 'n2',
}

for (const [step, isReached] of Object.entries(STEPS)) {
  const test = step === 'installed' ? quickTest : soakTest
  test(`a power cut or a stop at the step "${step}" leaves one folder, with all writes`, async (t) => {
    for (const [victim, offMs] of [
      ['n1', 2_000],
      ['n1', 90_000],
      ['n2', 2_000],
      ['n2', 90_000],
      ['leader', 10_000],
      ['user', 0],
    ] as const) {
      const { cluster, clock, n1, n2, move, record, places, command, store } = await start(
        service('wiki', `${WIKI} index`),
        service('search', `${WIKI}:ro`),
        service('cron', WIKI),
      )
      n2.folders.set(WIKI, [{ id: 'other', name: WIKI, wallMs: 0 }])
      await move()
      for (let waitedMs = 0; !isReached(record(), n2) && waitedMs < SETTLE_MS; waitedMs++) await clock.advance(1)
      t.ok(isReached(record(), n2))
      if (victim === 'user') await command(stopMove(cluster.request(), record().id))
      else if (victim === 'leader') await clock.wait(cluster.rebootLeader(offMs), 2 * offMs)
      else {
        const node = victim === 'n1' ? n1 : n2
        node.powerOff()
        await clock.advance(offMs)
        node.powerOn()
      }
      await clock.advance(3 * SETTLE_MS)
      const [home, other] = record().nodeId === 'n1' ? [n1, n2] : [n2, n1]
      const live = home.folders.at(WIKI)?.map(({ id }) => id) ?? []
      const all = [n1, n2].flatMap((node) => idsIn(node, WIKI))
      // With or without a move, nothing keeps a mere reader on a node that is down.
      const isReaderFree = victim === home.name && offMs > SETTLE_MS
      t.same(
        {
          places: isReaderFree ? places().replace(/search@n\d/, `search@${home.name}`) : places(),
          lost: all.filter((id) => !live.includes(id)),
          second: other.folders.at(WIKI)?.filter(({ id }) => id !== 'other') ?? [],
          index: store.volumesNamed('index').map(({ nodeId }) => nodeId),
          leftBehind: record().leftBehind,
        },
        {
          places: `cron@${home.name} search@${home.name} wiki@${home.name}`,
          lost: ['other'],
          second: [],
          index: [home.name],
          leftBehind: [],
        },
        `${victim}, for ${offMs} ms: on ${home.name}`,
      )
    }
  })
}
