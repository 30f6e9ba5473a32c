// `swarmctl volume use`: a user chooses which version of a volume's data is valid. The node records the choice next to the data, so that it
// survives a restore of the cluster. The leader reads it from the node's next report, and updates the slots' claims
// (volumes/survey/line-step.ts).

import type { Volume } from '../../../api/objects.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import type { VolumeUseJson } from '../../../api/volumes/json.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import { CodedError } from '../../../lib/errors.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { leftByOthers } from '../../volumes/claims/seniority.ts'
import { historyOf } from '../../volumes/records/history.ts'
import { relativesOf } from '../../volumes/records/lines.ts'
import { nodeName, nodeReference, volumeReference, withoutNodeText } from '../../volumes/records/volume-texts.ts'
import { groupOf, isKept, isLeft, lineageOf, tasksMounting } from '../../volumes/records/volume-users.ts'
import { useFolder } from './use-folder.ts'
import { type MaintenanceContext, surveyAll } from './volume-maintenance.ts'
import { beingRestored, findVolume, matchingVolumes } from './volumes.ts'

interface Choice {
  readonly volume: Volume
  /** the name under which services mount the data */
  readonly name: string
  readonly losers: readonly Volume[]
}

/** Makes this volume, and the other volumes of its slot, the valid data for their names. Nothing is deleted. */
export async function useVolume(context: MaintenanceContext, input: string): Promise<VolumeUseJson> {
  const { view, commands, surveyor, clock, signal } = context
  const folder = await useFolder(context, input)
  if (folder) return folder
  const [meant] = matchingVolumes(view, input)
  // Have all nodes list their volumes first, because a choice supersedes only the data that the cluster knows about.
  await surveyAll(context, Number.MAX_SAFE_INTEGER)
  const later = meant && view.get('volume', meant.id)
  if (
    later &&
    later.nodeId !== meant.nodeId &&
    !matchingVolumes(view, input).some(({ nodeId }) => nodeId === meant.nodeId)
  )
    throw refused(view, meant, `the volume has just gone to node ${nodeName(view, later.nodeId)}`)
  const choices = choicesFor(view, findVolume(view, input))
  const { nodeId } = choices[0].volume
  const Used = choices.map(({ name }) => `${nodeReference(view, nodeId)}/${name}`)
  const Replaced = choices.flatMap(({ losers }) =>
    losers.filter(({ presence }) => presence !== 'missing').map((loser) => volumeReference(view, loser)),
  )
  for (const { volume, name, losers } of choices) {
    const command = {
      kind: 'choose',
      volume: { name: volume.spec.Name, stamp: volume.isReplaced ? '' : volume.stamp },
      name,
      keepAs: keptName(name, 'replaced', formatTime(clock.wallMs())),
      replaces: [...losers, ...(volume.isReplaced ? [volume] : [])].flatMap((loser) => lineageOf(loser) ?? []),
      history: historyOf(view),
    } as const
    await commands.call(nodeId, command, signal)
  }
  await surveyor.survey(nodeId, Number.MAX_SAFE_INTEGER, signal)
  return { Used, Replaced }
}

function choicesFor(view: StoreView, volume: Volume): readonly [Choice, ...Choice[]] {
  const first = choiceOf(view, volume)
  const claimed = [volume, ...first.losers].find(({ slots }) => slots.length > 0)
  const partners = claimed ? groupOf(view, claimed).filter(({ spec }) => spec.Name !== first.name) : []
  // The slots of a replaced volume move to the chosen node, so they need their other volumes there too.
  const followers = first.losers.flatMap((loser) => groupOf(view, loser))
  const counterparts = partners.flatMap((partner) => {
    const found = counterpartOf(view, partner, volume)
    if (found) return choiceOf(view, found, followers)
    // If the slot's other volume is lost anyway, do not refuse the choice. The task will wait for that volume and say how to proceed.
    if (partner.presence === 'missing' || !view.get('node', partner.nodeId)) return []
    throw refused(
      view,
      volume,
      `its tasks also need ${partner.spec.Name}, of which node ${nodeName(view, volume.nodeId)} has no data`,
    )
  })
  return [first, ...counterparts]
}

/** The volume on the chosen volume's node that holds the data of `partner`, another volume of the same slot. */
function counterpartOf(view: StoreView, partner: Volume, chosen: Volume): Volume | undefined {
  const { Name } = partner.spec
  const here = view.volumeAt(chosen.nodeId, Name)
  const kept = view.volumesKeptFrom(Name).filter(({ nodeId }) => nodeId === chosen.nodeId)
  const suffix = chosen.spec.Name.slice(chosen.spec.Name.lastIndexOf('.'))
  const [latest] = kept.toSorted((a, b) => compareText(lineageOf(b)?.stillAt ?? '', lineageOf(a)?.stillAt ?? ''))
  const present = here?.presence === 'missing' && !here.isReplaced ? undefined : here
  return isKept(chosen)
    ? (kept.find(({ spec }) => spec.Name.endsWith(suffix)) ?? latest ?? present)
    : (present ?? latest)
}

/** @param followers those with the same name as `volume` are replaced too, even if their data is unrelated */
function choiceOf(view: StoreView, volume: Volume, followers: readonly Volume[] = []): Choice {
  const name = volume.spec.Labels[KEPT_LABEL] ?? volume.spec.Name
  const namesakes = followers.filter((other) => other !== volume && other.spec.Name === name)
  const losers = [...new Set([...losersTo(view, volume, name), ...namesakes])]
  const obstacle = obstacleTo(view, volume, name, losers)
  if (obstacle) throw refused(view, volume, obstacle)
  return { volume, name, losers }
}

function losersTo(view: StoreView, volume: Volume, name: string): readonly Volume[] {
  const { line, writers = [] } = lineageOf(volume) ?? {}
  const others = view.volumesNamed(name).filter((other) => other !== volume && other.storage === 'plain')
  const related = [
    ...others.filter((other) => lineageOf(other)?.line === line || (isKept(volume) && other.nodeId === volume.nodeId)),
    ...relativesOf(view, volume).map(({ other }) => other),
  ]
  const withLater = (losers: readonly Volume[]): readonly Volume[] =>
    [...new Set([...losers, ...losers.flatMap((loser) => relativesOf(view, loser).map(({ other }) => other))])].filter(
      (other) => other !== volume,
    )
  if (volume.slots.length > 0 && isLeft(view, volume)) return withLater([...related, ...leftByOthers(view, volume)])
  if ([volume, ...related].some(({ slots }) => slots.length > 0)) return withLater(related)
  const claimed = others.filter(({ slots }) => slots.length > 0)
  const isIdle = ({ nodeId }: Volume): boolean => tasksMounting(view, nodeId, [name]).length === 0
  if (claimed.length === 0) return withLater([...related, ...others.filter(isIdle)])
  const ofWriter = claimed.filter(({ slots }) =>
    slots.some(({ service, slot }) => writers.some((writer) => writer.service === service && writer.slot === slot)),
  )
  const meant = claimed.length === 1 ? claimed : ofWriter
  if (meant.length === 1) return withLater([...related, ...meant])
  throw refused(
    view,
    volume,
    `${claimed.length} replicas have a volume ${name} of their own, and this data belongs to none of them`,
  )
}

/** Why the volume cannot be chosen; empty if it can. */
function obstacleTo(view: StoreView, volume: Volume, name: string, losers: readonly Volume[]): string {
  const { nodeId, storage, presence, isReplaced, spec, awaits } = volume
  const node = nodeName(view, nodeId)
  if (awaits === 'copies')
    return `it ${withoutNodeText(volume)}${volume.copies.length > 0 ? ': use `swarmctl volume move --from-copy`' : ''}`
  if (view.get('node', nodeId)?.status.state !== 'ready') return `node ${node} does not answer`
  if (storage !== 'plain') return 'it is not a volume of the driver local without options'
  if (presence === 'expected' || (presence === 'missing' && !isReplaced)) return `node ${node} does not have it`
  if (!volume.lineage && !isReplaced) return `node ${node} has not reported its lineage yet`
  const all = [volume, ...losers]
  const restoring = all.find(({ restore }) => restore)
  if (restoring) return beingRestored(restoring)
  if (all.some(({ move }) => move) || view.volumesNamed(name).some(({ move }) => move?.toNodeId === nodeId))
    return `${name} is being moved: \`swarmctl volume move --stop\` ends that`
  if (all.some(({ leftBehind }) => leftBehind.some((left) => left.nodeId === nodeId)))
    return `old data on node ${node} is about to be renamed: try again`
  const [task] = isKept(volume) ? tasksMounting(view, nodeId, [name, spec.Name]) : []
  return task ? `the service ${task.serviceName} runs on ${node}/${name}: scale it to 0 first` : ''
}

function refused(view: StoreView, volume: Volume, reason: string): CodedError {
  return new CodedError('CONFLICT', `cannot use ${volumeReference(view, volume)}: ${reason}`)
}
