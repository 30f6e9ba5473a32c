// A second kind of case, about where a service's data is: in a folder, a project's volume or its image's `VOLUME`. It has steps and checks
// of its own, because its services and nodes come and go. fast-check shrinks towards the first constant of each choice.

import fc from 'fast-check'
import { FILE_SERVER, MOUNT_POINT } from '../machine/simulated-folders.ts'

/** The source of each kind of data. */
export const SOURCES = {
  folder: '/srv/data',
  'folder on a disk': `${MOUNT_POINT}/data`,
  'mount point': MOUNT_POINT,
  'folder written late': '/srv/data',
  'folder written at the stop': '/srv/data',
  'same files changed late': '/srv/data',
  'empty folder': '/srv/data',
  'same files': '/srv/data',
  'log folder': '/srv/data',
  'shared folder': `${FILE_SERVER}/data`,
  volume: 'shop_data',
  'project volume': 'shop_data',
  'image volume': '',
} as const

/** The numbers are weights. */
const STEPS = {
  drain: 5,
  activate: 2,
  'power off': 3,
  'power on': 2,
  cut: 1,
  'long silence': 1,
  crash: 1,
  update: 1,
  election: 1,
  'restart swarmd': 1,
  'scale to 1': 1,
  'scale to 2': 2,
  'scale to 0': 1,
  unlabel: 2,
  'add a constraint that all meet': 1,
  'rule out': 2,
  'lift constraints': 1,
  rebalance: 1,
  move: 4,
  'stop the move': 0,
  'move the volume': 1,
  'copy by hand': 2,
  'move by hand': 1,
  'empty by hand': 1,
  unmount: 1,
  'reboot without the disk': 3,
  'resume without the disk': 1,
  'crash alone without the disk': 1,
  mount: 1,
  'give up': 1,
  prune: 1,
  retire: 1,
  'remove by force': 1,
  'deploy again': 1,
  rename: 1,
  'run a job': 2,
  'back up': 2,
} as const

/** These need a newer level. */
const NEW_STEPS = /move|disk|mount|job|back up/

export interface FolderStep {
  readonly kind: keyof typeof STEPS
  /** counts the nodes with the service's data first */
  readonly node: number
  /** the pause before the next step */
  readonly seconds: number
}

export interface FolderCase {
  readonly data: keyof typeof SOURCES
  /** `declared`: an unknown program with the database label */
  readonly program: 'app' | 'postgres' | 'declared'
  readonly replicas: number
  readonly label: 'none' | 'binds=stay' | 'backup.binds=true' | 'binds=anywhere'
  /** `volume`: each replica also has one. The others are a second service: on the same data, or a database in a folder of its own. */
  readonly company: 'none' | 'volume' | 'writer' | 'reader' | 'database'
  /** whether a folder with files is too large to be compared */
  readonly isLarge: boolean
  /** whether the engine creates a missing folder */
  readonly isCreated: boolean
  /** `raised`: the services begin below the level of these rules, which is raised before the first step. `old`: it is not. */
  readonly level: 'new' | 'raised' | 'old'
  readonly steps: readonly FolderStep[]
  /** How the operator ends a wait: by repairing the nodes, or by the printed command with this number. */
  readonly ending: 'repair' | number
  /** Set if only one node has the folder at first, where `up` has taken it over from Compose. */
  readonly isOfCompose?: true
  /** If set, they take the place of `steps`. Each is an `up` that wants the data on its other side (folder-carry.ts). */
  readonly carries?: readonly CarryStep[]
}

const BEFORE_CARRY = ['nothing', 'drain', 'down', 'lose the disk', 'down and lose the disk', 'roll back'] as const
const DURING_CARRY = ['nothing', 'reboot', 'restart swarmd', 'election', 'cut', 'start', 'kill up'] as const

export interface CarryStep {
  readonly before: (typeof BEFORE_CARRY)[number]
  readonly during: (typeof DURING_CARRY)[number]
  /** from the request to that fault */
  readonly seconds: number
}

const oneOf = fc.constantFrom
const KINDS = Object.entries(STEPS).flatMap(([kind, weight]) => Array(weight).fill(kind) as FolderStep['kind'][])

const PAUSES = [0, 0.2, 0.5, 1, 1.5, 2, 3, 4, 6]

function someSteps(minLength: number, maxLength: number): fc.Arbitrary<readonly FolderStep[]> {
  const seconds = fc.oneof(oneOf(30), oneOf(...PAUSES))
  return fc.array(fc.record({ kind: oneOf(...KINDS), node: oneOf(0, 0, 0, 1, 2), seconds }), { minLength, maxLength })
}

/** A move lasts only seconds, so other steps would seldom fall into one by chance. */
const disturbedMove = fc
  .tuple(
    fc.record({ kind: oneOf('move'), node: oneOf(0), seconds: oneOf(...PAUSES) }),
    fc.record({
      kind: oneOf(
        'power off',
        'reboot without the disk',
        'cut',
        'restart swarmd',
        'election',
        'stop the move',
        'drain',
        'scale to 2',
        'update',
        'remove by force',
      ),
      node: oneOf(0, 1),
      seconds: oneOf(30, 1),
    }),
    someSteps(0, 3),
  )
  .map(([move, fault, rest]): readonly FolderStep[] => [move, fault, ...rest])

const ANY_FOLDER_CASE: fc.Arbitrary<FolderCase> = fc
  .record({
    steps: fc.oneof({ weight: 3, arbitrary: someSteps(1, 6) }, disturbedMove),
    data: fc.oneof(
      oneOf<FolderCase['data'][]>('folder'),
      oneOf<FolderCase['data'][]>('folder on a disk', 'folder on a disk', 'mount point'),
      oneOf<FolderCase['data'][]>('folder written late', 'folder written at the stop', 'same files changed late'),
      oneOf(...(Object.keys(SOURCES) as FolderCase['data'][])),
    ),
    program: oneOf('app', 'app', 'postgres', 'declared'),
    replicas: oneOf(1, 1, 2),
    label: oneOf('none', 'none', 'none', 'none', 'none', 'binds=stay', 'backup.binds=true', 'binds=anywhere'),
    company: oneOf('none', 'none', 'volume', 'volume', 'writer', 'reader', 'database'),
    isLarge: fc.boolean(),
    isCreated: fc.boolean(),
    level: oneOf('new', 'new', 'new', 'new', 'new', 'raised', 'raised', 'old'),
    ending: oneOf<FolderCase['ending'][]>('repair', 'repair', 0, 1, 2, 3),
  })
  .map(withSense)

const ANY_COMPOSE_CASE: fc.Arbitrary<FolderCase> = ANY_FOLDER_CASE.map(asOfCompose)

const ANY_CARRY_CASE: fc.Arbitrary<FolderCase> = fc
  .tuple(
    ANY_COMPOSE_CASE,
    oneOf<FolderCase['data'][]>('folder', 'folder on a disk'),
    fc.array(
      fc.record({
        before: oneOf('nothing', ...BEFORE_CARRY),
        during: oneOf(...DURING_CARRY),
        seconds: oneOf(...PAUSES),
      }),
      { minLength: 1, maxLength: 4 },
    ),
  )
  .map(([given, data, carries]) => ({
    ...given,
    data,
    company: given.company === 'volume' ? 'none' : given.company,
    steps: [],
    carries,
  }))

/** The kinds of generated cases. */
export const FOLDER_CASES = { any: ANY_FOLDER_CASE, compose: ANY_COMPOSE_CASE, carry: ANY_CARRY_CASE } as const

/** Whether a replica must find there what it has written. */
export function isData({ data, label }: FolderCase): boolean {
  return label !== 'binds=anywhere' && !['empty folder', 'same files', 'log folder'].includes(data)
}

/** Whether the data keeps a replica on its node. */
export function ties(given: FolderCase): boolean {
  return isData(given) && given.data !== 'shared folder'
}

/** Leaves out what no user would write, such as a database in `/var/log`. */
function withSense(given: FolderCase): FolderCase {
  if (given.level === 'old') return asOfOld(given)
  const { data, program, company } = given
  const isFolder = SOURCES[data].startsWith('/')
  if (data === 'image volume') return { ...given, program: 'postgres', label: 'none', company: 'none' }
  const isPlain = isFolder && data !== 'shared folder' && isData({ ...given, label: 'none' })
  return {
    ...given,
    ...(company === 'database' && isPlain && program === 'app' && { program: 'postgres' }),
    ...(!isPlain && { label: 'none' }),
    ...(!isPlain && data !== 'volume' && { program: 'app', company: company === 'reader' ? company : 'none' }),
    // Below that level, a replica may have got an empty stand-in already.
    ...(data === 'project volume' && { level: 'new' }),
    ...(data.startsWith('same files') && { isLarge: false }),
    // A database writes from its start.
    ...(/late|stop/.test(data) && { program: 'app', company: company === 'database' ? 'none' : company }),
  }
}

/** All replicas of a project share the folder, so its database has one. */
function asOfCompose(given: FolderCase): FolderCase {
  const data = /^(folder|mount point|same files changed)/.test(given.data) ? given.data : 'folder'
  const isSingle = given.program !== 'app'
  return {
    ...given,
    data,
    replicas: isSingle ? 1 : given.replicas,
    label: 'none',
    company: given.company === 'database' ? 'reader' : given.company,
    isCreated: true,
    level: 'new',
    steps: given.steps.filter(({ kind }) => !isSingle || kind !== 'scale to 2'),
    isOfCompose: true,
  }
}

/** Below the level of these rules, only a database waits for its folder. */
function asOfOld(given: FolderCase): FolderCase {
  const steps = given.steps.filter(({ kind }) => !NEW_STEPS.test(kind))
  const program = given.program === 'app' ? 'postgres' : given.program
  return { ...given, data: 'folder', program, company: 'none', isLarge: true, steps }
}
