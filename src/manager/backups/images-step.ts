// The step of a run that stores the images which exist in no registry. Each goes from a node straight to the repository, and only once.

import type { StoredImage } from '../../api/backups/recovery.ts'
import { withVariantNames } from '../../api/images/built-image.ts'
import type { FoundImage } from '../../api/images/commands.ts'
import type { Node } from '../../api/objects.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { type ImageChoice, type ImageSource, imageChoices } from './image-choices.ts'
import { listSnapshots } from './list-snapshots.ts'
import { accessOf, changeRepository, originOf } from './repository.ts'
import type { StepContext } from './step-context.ts'
import { usedImages } from './used-images.ts'

/** The tags of a state's snapshot name each image, and their number is limited. */
const MAX_IMAGES = 1_000
/** An engine that hangs must not keep the run from storing the state. */
const FIND_WITHIN_MS = 120_000

export async function imagesStep(context: StepContext): Promise<string> {
  const { view, repository, signal } = context
  const uses = usedImages(view)
  const names = withVariantNames(uses.map(({ name }) => name))
  const choices = imageChoices(uses, await sourcesOf(context, names)).toSorted(
    (a, b) => Number(b.isCurrent) - Number(a.isCurrent),
  )
  const listed = repository.images?.length ? await listSnapshots(context, repository) : []
  const ids = new Set(listed.map(({ id }) => id))
  const ofThisRun = new Set(listed.filter(({ runId }) => runId === context.run.id).map(({ id }) => id))
  const earlier = (repository.images ?? []).filter(({ snapshotId }) => ids.has(snapshotId))
  const mayBeDamaged = context.run.repair !== undefined || repository.damage?.isRemoved === true
  const images: StoredImage[] = []
  const failures: string[] = []
  let added = 0
  for (const choice of choices) {
    const former = earlier.find(({ name }) => name === choice.name)
    try {
      if (choice.sources.length === 0 && !former && !(choice.isBuilt && choice.isCurrent)) continue
      if (images.length === MAX_IMAGES) throw new CodedError('RESOURCE_EXHAUSTED', `the limit is ${MAX_IMAGES} images`)
      const known = choice.sources.length === 0 ? former : reused(choice, [...(mayBeDamaged ? [] : earlier), ...images])
      images.push(known ?? (await store(context, choice)))
      if (!known || (known === former && ofThisRun.has(known.snapshotId))) added++
    } catch (error) {
      if (signal.aborted || !(error instanceof CodedError)) throw error
      failures.push(`${choice.name}: ${errorMessage(error)}`)
      if (former && images.length < MAX_IMAGES) images.push(former)
    }
  }
  await changeRepository(context, ({ access }) => (access.id === repository.access.id ? { images } : undefined))
  if (failures.length > 0) throw new CodedError('IMAGE_MISSING', `could not store ${someOf(failures, 3)}`)
  return images.length === 0 ? '' : `${countText(images.length, 'image')} without a registry, ${added} of them new`
}

/** A node that does not answer is left out, because another one may have its images. */
async function sourcesOf(context: StepContext, names: readonly string[]): Promise<readonly ImageSource[]> {
  const { view, log, signal } = context
  if (names.length === 0) return []
  const nodes = view
    .list('node')
    .filter(({ status, description }) => status.state !== 'down' && description.ResticProblem !== undefined)
  const answers = await Promise.all(
    nodes.map((node) =>
      imagesOn(context, node, names).catch((error: unknown) => {
        if (signal.aborted || !(error instanceof CodedError)) throw error
        log.warn({ nodeId: node.id, reason: errorMessage(error) }, 'could not ask a node for its images')
        return []
      }),
    ),
  )
  return answers.flatMap((images, at) => images.map((image) => ({ node: nodes[at]!, image })))
}

async function imagesOn(
  { commands, clock, signal }: StepContext,
  node: Node,
  names: readonly string[],
): Promise<readonly FoundImage[]> {
  const answer = await withinTime(clock, FIND_WITHIN_MS, signal, (limited) =>
    commands.call(node.id, { kind: 'find-images', names }, limited).catch((error: unknown) => {
      throw limited.aborted && !signal.aborted ? new CodedError('STREAM_TIMEOUT', 'its engine does not answer') : error
    }),
  )
  const asked = new Set(names)
  return (Array.isArray(answer) ? answer : []).flatMap((value: unknown) => {
    const { name, id, fingerprint, isPulled } = (value ?? {}) as Readonly<Record<keyof FoundImage, unknown>>
    if (typeof name !== 'string' || !asked.delete(name)) return []
    if (typeof id !== 'string' || !/^sha256:[0-9a-f]{64}$/.test(id)) return []
    if (typeof fingerprint !== 'string' || !/^[0-9a-z]{25}$/.test(fingerprint)) return []
    return { name, id, fingerprint, isPulled: isPulled === true }
  })
}

/** The record for an image whose content the repository has already, maybe under another name. */
function reused({ name, isUnverified, sources }: ImageChoice, stored: readonly StoredImage[]): StoredImage | undefined {
  // An unverified image is stored again as soon as a node can verify it.
  const needsCheck = sources.some(hasRestic)
  const same = stored.filter(
    ({ fingerprint, isWhole }) => fingerprint === sources[0]?.image.fingerprint && (isWhole || !needsCheck),
  )
  const own = same.find((one) => one.name === name && (isUnverified || !one.isUnverified))
  const other = same.find((one) => !one.isUnverified && one.id === sources[0]?.image.id)
  return own ?? (other && { ...other, name, ...(isUnverified && { isUnverified }) })
}

function hasRestic({ node }: ImageSource): boolean {
  return node.description.ResticProblem === ''
}

/** One engine may export the layers that another lacks. */
async function store(context: StepContext, choice: ImageChoice): Promise<StoredImage> {
  const { sources } = choice
  const able = sources.filter(hasRestic)
  let failure: unknown
  for (const source of able.length > 0 ? able : sources.slice(0, 1)) {
    try {
      return await storeFrom(context, choice, source)
    } catch (error) {
      if (errorCode(error) !== 'IMAGE_MISSING') throw error
      failure ??= error
    }
  }
  throw failure ?? new CodedError('IMAGE_MISSING', 'no node that is up has it: deploy again with --build')
}

async function storeFrom(
  context: StepContext,
  { name, isUnverified }: ImageChoice,
  { node, image }: ImageSource,
): Promise<StoredImage> {
  const { view, commands, repository, run, clock, signal } = context
  const problem = node.description.ResticProblem
  if (problem) throw new CodedError('RESTIC_MISSING', `node ${nodeName(view, node.id)} has it, but ${problem}`)
  const { snapshotId } = await new BackupCommands(commands, node.id, signal).storeImage({
    repository: accessOf(repository),
    origin: originOf(view, repository, run),
    nowMs: clock.wallMs(),
    subject: { kind: 'image', name: image.name, imageId: image.id },
  })
  const [after] = await imagesOn(context, node, [image.name])
  if (after?.id !== image.id) throw new CodedError('CONFLICT', 'it was replaced meanwhile: run the backup again')
  return {
    name,
    id: image.id,
    fingerprint: image.fingerprint,
    snapshotId,
    ...(isUnverified && { isUnverified }),
    isWhole: true,
  }
}
