// `backup recover`: makes this machine the only manager of the cluster in a repository. All steps before the last one only read the
// repository and load images, and the last one stores the whole state at once. So the request can be repeated after any interruption.

import { PassThrough, type Readable } from 'node:stream'
import type { RecordedKeys } from '../../../../api/backups/records.ts'
import type { RecoveredJson, RecoverLine } from '../../../../api/backups/recover-json.ts'
import type { StoredImage } from '../../../../api/backups/recovery.ts'
import type { KnownRepository, RepositoryAccess } from '../../../../api/backups/repository-access.ts'
import { parseSnapshot } from '../../../../api/backups/snapshot-tags.ts'
import { earlierPasswords, newStateKeys } from '../../../../api/backups/state-keys.ts'
import { unreadableDamage, unreadableText } from '../../../../api/backups/unreadable-text.ts'
import { IMAGE_FILE } from '../../../../api/messages/backup-commands.ts'
import type { StoreObject } from '../../../../api/objects.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { CodedError, errorCode, errorMessage } from '../../../../lib/errors.ts'
import { someOf } from '../../../../lib/text/some-of.ts'
import { formatTime } from '../../../../lib/time/clock.ts'
import { recoveredState } from '../../../../manager/backups/recovered-state.ts'
import { recoveryNotes } from '../../../../manager/backups/recovery-notes.ts'
import { repositoryOf, requireRepository } from '../../../../manager/backups/repository.ts'
import { surplusVolumes } from '../../../../manager/backups/surplus-volumes.ts'
import { unplacedServices } from '../../../../manager/backups/unplaced-services.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { toSecond } from '../../../../manager/volumes/records/volume-texts.ts'
import { unlessRefused } from '../../../../worker/docker/docker-over.ts'
import { filesInPlace } from '../../../../worker/volumes/files-in-place.ts'
import type { RestoreRequest } from '../../../membership-requests.ts'
import type { MembershipAccess, ResticAccess } from '../../cluster-access.ts'
import { engineImage } from '../../engine/image-store.ts'
import { type ClusterState, isFree, LOCKED, requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { loadStoredImage } from '../images/stored-image.ts'
import { refuseEnginesSwarm } from '../swarm/swarm-routes.ts'
import { newestState, type OpenedState, type WantedState } from './stored-states.ts'

export interface RecoverOptions {
  readonly server: ServerContext<MembershipAccess & ResticAccess>
  readonly state: () => ClusterState
  /** with the user's password */
  readonly access: RepositoryAccess
  readonly oldPassword: string | undefined
  readonly node: Omit<RestoreRequest, 'backup' | 'awaitNodesMs'>
  readonly wanted: WantedState
  readonly isRehearsal: boolean
  readonly trustsWorkers: boolean
  readonly say: (line: RecoverLine) => void
  readonly signal: AbortSignal
}

const PASSWORD_BYTES = 32
const MAX_NAMED_VOLUMES = 10
const OWN_DESCRIPTION = { everyMs: 100, withinMs: 30_000 } as const
/** After these errors the next image would fail too, and a repeated request may succeed. */
const INTERRUPTIONS: ReadonlySet<string> = new Set(['REPOSITORY_UNREACHABLE', 'ENGINE_UNAVAILABLE'])

/** @throws {CodedError} CONFLICT on a node of another cluster; the errors of restic, `newestState` and `MembershipAccess.restore` */
export async function recover(options: RecoverOptions): Promise<RecoveredJson> {
  const { server, state, access, isRehearsal, signal } = options
  // A manager that has just started has not applied its log yet.
  if (state().kind === 'manager') await server.cluster.readIndex()
  const earlier = isFree(state()) ? undefined : recoveredView(state(), isRehearsal)
  if (!earlier) await refuseEnginesSwarm(server.engine)
  const { id, sshHostKeys } = await server.cluster.restic().open({ kind: 'open-repository', access }, signal)
  const repository: KnownRepository = { ...access, id, ...(sshHostKeys && { sshHostKeys }) }
  if (earlier && requireRepository(earlier).access.id !== id) throw inCluster()
  const before = earlier ? undefined : await server.engine.docker(signal).listVolumes().catch(unlessRefused)
  const { failedImages, folderNotices } = earlier
    ? {
        failedImages: await loadImages(options, repository, await lackingImages(options, earlier), () => {}),
        folderNotices: [],
      }
    : await createCluster(options, repository)
  const { view, nodeId } = requireManager(state())
  // Which volumes and services fit this node depends on its host name, which its worker reports a moment after the start.
  await poll(server.clock, { ...OWN_DESCRIPTION, signal }, () =>
    Boolean(view.get('node', nodeId)?.description.Hostname),
  )
  const { stateTakenAt = '', notices = [] } = requireRepository(view).recovery ?? {}
  return {
    NodeID: nodeId,
    StateTakenAt: stateTakenAt,
    Rehearsal: isRehearsal,
    IsRepeated: earlier !== undefined,
    Restoring: view
      .list('volume')
      .flatMap(({ spec, restore }) => (restore ? { Name: spec.Name, TakenAt: restore.takenAt } : [])),
    Unplaced: unplacedServices(view),
    Notices: [
      ...leftoverNotices(
        view,
        (before?.Volumes ?? []).map(({ Name }) => Name),
      ),
      ...folderNotices,
      ...surplusVolumes(view),
      ...notices,
    ],
    FailedImages: failedImages,
  }
}

/** @param names the volumes that this machine had before */
function leftoverNotices(view: StoreView, names: readonly string[]): readonly string[] {
  const replaced = names.filter((name) => view.volumesNamed(name).some(({ restore, restored }) => restore ?? restored))
  if (replaced.length === 0) return []
  return [
    `This machine already has data of ${someOf(replaced.sort(), MAX_NAMED_VOLUMES)}. The backup takes its place, and it is kept as NAME.replaced-TIME: see \`swarmctl volume ls\`.`,
  ]
}

/** Must run before the restores begin. A path that cannot be read is left to its restore, which reports the error. */
async function leftoverFolderNotices(objects: readonly StoreObject[]): Promise<readonly string[]> {
  const paths = { none: new Set<string>(), replaceable: new Set<string>(), fixed: new Set<string>() }
  for (const one of objects) {
    if (one.kind !== 'volume' || !one.restore?.spares) continue
    const found = await filesInPlace(one.spec.Name, one.restore.spares).catch(() => undefined)
    paths[found?.kind ?? 'none'].add(one.spec.Name)
  }
  const notice = (names: ReadonlySet<string>, result: string): readonly string[] =>
    names.size > 0
      ? [
          `This machine already has files at ${someOf([...names].sort(), MAX_NAMED_VOLUMES)}. ${result}: \`swarmctl status\` has the commands to choose.`,
        ]
      : []
  return [
    ...notice(paths.replaceable, 'The backup takes their place, and they are kept as PATH.replaced-TIME'),
    ...notice(
      paths.fixed,
      "They stay, because they are on a disk that is mounted there or may be the system's, and a replica that needs them waits",
    ),
  ]
}

/** The store of a cluster that an earlier request of the same kind has made. */
function recoveredView(state: ClusterState, isRehearsal: boolean): StoreView {
  if (state.kind === 'locked') throw new CodedError('CONFLICT', LOCKED)
  if (state.kind === 'worker' && state.managers.some(({ nodeId }) => nodeId === state.nodeId))
    throw new CodedError('CONFLICT', 'this machine is a manager that is still starting: repeat the command in a moment')
  const recovery = state.kind === 'manager' && repositoryOf(state.view)?.recovery
  if (!recovery) throw inCluster()
  if (recovery.isRehearsal === isRehearsal) return state.view
  if (isRehearsal) throw inCluster()
  throw new CodedError(
    'CONFLICT',
    'this machine is the manager of a rehearsal, which cannot become the real cluster: use another machine, or end it with "swarmctl swarm leave --force"',
  )
}

function inCluster(): CodedError {
  return new CodedError('CONFLICT', 'this machine is part of a cluster already: recover on one that is in none')
}

/** Returns a text for each image that it could not load, and those about the folders that this machine has already. */
async function createCluster(
  options: RecoverOptions,
  repository: KnownRepository,
): Promise<Record<'failedImages' | 'folderNotices', readonly string[]>> {
  const { server, node, oldPassword, isRehearsal, say, signal } = options
  const { cluster, events, clock, random } = server
  const restic = cluster.restic()
  const warn = (Warning: string): void => say({ Warning })
  let damage: string | undefined
  const onDamage = (error: unknown): void => {
    damage ??= errorMessage(error)
  }
  const onUnreadable = (ids: readonly string[]): void => {
    damage = unreadableDamage(ids)
    warn(`skipped ${unreadableText(ids)}, so the newest state or data may be missing`)
  }
  const listed = (await restic.list({ kind: 'list-snapshots', repository }, signal, onUnreadable)).flatMap(
    (one) => parseSnapshot(one) ?? [],
  )
  const opened = await newestState({ restic, repository, oldPassword, warn, onDamage, signal }, listed, options.wanted)
  const { snapshot, view } = opened
  const stored = requireRepository(view)
  if (stored.access.id !== repository.id) {
    throw new CodedError(
      'FAILED_PRECONDITION',
      'the state was copied from another repository, so the snapshots that it names are not here: recover from that repository, or from a copy of its files',
    )
  }
  say({ Progress: `Read the state of ${toSecond(formatTime(snapshot.timeMs))}.` })
  for (const { text, isWarning } of recoveryNotes(view)) say(isWarning ? { Warning: text } : { Progress: text })
  const failedImages = await loadImages(options, repository, stored.images ?? [], onDamage)
  const access = await accessForNodes(options, repository, stored.access)
  const keys = isRehearsal ? stored.keys : await keysForPassword(options, repository, opened)
  const backup = recoveredState(view, {
    snapshot,
    listed,
    access,
    keys,
    damage,
    isRehearsal,
    wallMs: clock.wallMs(),
    random,
  })
  const folderNotices = await leftoverFolderNotices(backup.objects)
  signal.throwIfAborted()
  await cluster.restore({ ...node, backup, awaitNodesMs: 0 })
  events.refresh()
  return { failedImages, folderNotices }
}

/** Later states must open with the repository's current password, even if this state needed an earlier one. */
async function keysForPassword(
  { server, signal }: RecoverOptions,
  access: KnownRepository,
  { view, password }: OpenedState,
): Promise<RecordedKeys> {
  const stored = requireRepository(view).keys
  // A lock or a store that takes no writes must not prevent a recovery. The first run then looks for the key.
  const opened = await server.cluster
    .restic()
    .open({ kind: 'open-repository', access, namesKey: true }, signal)
    .catch(() => undefined)
  const keyId = opened?.passwordKeyId
  if (password === access.password) {
    const replacedKeyIds = stored.replacedKeyIds?.filter((id) => keyId && id !== keyId)
    return { ...stored, replacedKeyIds, ...(keyId && { passwordKeyIds: [keyId] }) }
  }
  const keys = await newStateKeys(access.password, [password, ...(await earlierPasswords(stored, password))])
  return { ...keys, ...(keyId && { passwordKeyIds: [keyId] }) }
}

/** The address and credentials that the user has given now, with the nodes' own key. */
async function accessForNodes(
  { server, isRehearsal, signal }: RecoverOptions,
  given: KnownRepository,
  { password, keyId }: KnownRepository,
): Promise<KnownRepository> {
  const restic = server.cluster.restic()
  const repository = { ...given, password, keyId }
  try {
    await restic.probe({ kind: 'probe-repository', repository }, signal)
    return repository
  } catch (error) {
    if (errorCode(error) !== 'REPOSITORY_PASSWORD' && errorCode(error) !== 'REPOSITORY_OTHER') throw error
  }
  if (isRehearsal) {
    throw new CodedError(
      'FAILED_PRECONDITION',
      'the key of the nodes was removed from the repository, and a rehearsal adds none: run "swarmctl backup init" and "backup run" on the real cluster',
    )
  }
  const addedPassword = Buffer.from(server.random.bytes(PASSWORD_BYTES)).toString('hex')
  const added = await restic.open({ kind: 'open-repository', access: given, addedPassword }, signal)
  return { ...given, password: addedPassword, keyId: added.keyId }
}

/** A repeated request must not replace an image that was loaded or pushed since. */
async function lackingImages({ server }: RecoverOptions, view: StoreView): Promise<readonly StoredImage[]> {
  const lacking: StoredImage[] = []
  for (const image of requireRepository(view).images ?? [])
    if (!(await engineImage(server.engine, image.name))) lacking.push(image)
  return lacking
}

async function loadImages(
  { server, trustsWorkers, say, signal }: RecoverOptions,
  repository: KnownRepository,
  images: readonly StoredImage[],
  onDamage: (error: unknown) => void,
): Promise<readonly string[]> {
  const failures: string[] = []
  for (const image of images) {
    const { name, snapshotId, isUnverified } = image
    if (isUnverified && !trustsWorkers) {
      failures.push(
        `${name}: only a worker had it. If you trust your workers, repeat the command with --trust-workers.`,
      )
      continue
    }
    const ended = new AbortController()
    const read = (): Readable => {
      const archive = new PassThrough().on('error', () => {})
      const command = { kind: 'fetch-file', repository, snapshotId, name: IMAGE_FILE } as const
      void server.cluster
        .restic()
        .fetchFile(command, archive, AbortSignal.any([signal, ended.signal]))
        .then(
          () => archive.end(),
          (error: Error) => archive.destroy(error),
        )
      return archive
    }
    try {
      await loadStoredImage(server.engine, image, read)
      say({ Progress: `Loaded the image ${name}.` })
    } catch (error) {
      if (signal.aborted || INTERRUPTIONS.has(errorCode(error) ?? '')) throw error
      if (errorCode(error) === 'REPOSITORY_DAMAGED') onDamage(error)
      failures.push(`${name}: ${errorMessage(error)}. Repeat the command, or build or load the image again.`)
    } finally {
      ended.abort()
    }
  }
  return failures
}
