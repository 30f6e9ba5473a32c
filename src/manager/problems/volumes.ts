// Volumes whose data is gone or in doubt, and volumes that lack the copies that their service asks for.

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import type { HintJson, ProblemJson } from '../../api/observe/problems.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { EMPTIED_SUFFIX } from '../../api/volumes/commands.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import type { VolumeRecovery } from '../../api/volumes/record.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import { withoutValues } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import { folderMark, hasSameFolder, lacksContents } from '../tasks/bind-data.ts'
import { slotsUsing } from '../tasks/default-folders.ts'
import { newerWayWords, passedOverWay } from '../volumes/advice/newer-way.ts'
import { hasOutdatedCopy, volumeProblems } from '../volumes/advice/problems.ts'
import { isLeftByCarry, recoveredOver } from '../volumes/records/leftovers.ts'
import { rivalsOf } from '../volumes/records/lines.ts'
import {
  inlineCommand,
  nodeName,
  nodeReference,
  recoveryText,
  toSecond,
  volumeReference,
} from '../volumes/records/volume-texts.ts'
import { isInService, isLost, settingsOf } from '../volumes/records/volume-users.ts'
import { command, type Finding, isRecent, VIEWER } from './problem.ts'

/** Grace period for a failed copy: it is retried soon, and its target may only be restarting. */
const COPY_TIMEOUT_MS = 2 * 60_000

const FAILURES = {
  move: 'could not move',
  restore: 'was not restored',
  rename: 'has old data on another node',
} as const

export function problemsOfVolumes(view: StoreView, nowMs: number): readonly ProblemJson[] {
  return view.list('volume').flatMap((volume) => {
    const isDiverged = volume.rivals !== undefined && rivalsOf(view, volume).length > 0
    const { id, spec, slots } = volume
    const listed = (Key: string, finding: Finding | undefined): readonly ProblemJson[] => {
      if (!finding) return []
      const Stack = spec.Labels[STACK_LABEL] ?? slots[0]?.stack ?? ''
      const Cause = withoutValues(finding.Cause, {}, VIEWER)
      return [{ Key, Object: { Type: 'volume', ID: id, Name: spec.Name }, Stack, ...finding, Cause }]
    }
    if (volume.restore) return listed(`volume/${id}`, unrestored(view, volume, nowMs))
    // Diverged volumes of the same name share one problem.
    if (isDiverged || volume.presence === 'missing')
      return listed(`volume/${isDiverged ? spec.Name : id}`, missingOrDiverged(view, volume, isDiverged, nowMs))
    // A recovery from a copy is listed under its own key, so that another problem of the volume cannot hide that writes were lost.
    return [
      ...listed(`volume/${id}`, uncopied(view, volume, nowMs) ?? unmoved(view, volume, nowMs)),
      ...listed(
        `volume/${id}/recovery`,
        recovered(view, volume, nowMs) ?? leftover(view, volume, nowMs) ?? leftoverFolder(view, volume, nowMs),
      ),
      ...listed(`volume/${id}/elsewhere`, folderElsewhere(view, volume, nowMs)),
    ]
  })
}

/** Only a hint, because some programs empty their volume on purpose. */
export function emptiedHints(view: StoreView): readonly HintJson[] {
  return view.list('volume').flatMap((kept) => {
    const name = kept.spec.Labels[KEPT_LABEL]
    if (name === undefined || !kept.spec.Name.endsWith(EMPTIED_SUFFIX) || kept.presence !== 'present') return []
    const reference = volumeReference(view, kept)
    return {
      Summary: `volume ${name} was found empty at ${toSecond(kept.meta.createdAt)}; its last copy with files is kept as ${reference}`,
      Advice: 'Restore those files, or delete them with `swarmctl volume rm --force`.',
      Command: command('volume', 'use', reference),
    }
  })
}

function missingOrDiverged(view: StoreView, volume: Volume, isDiverged: boolean, nowMs: number): Finding {
  return {
    Kind: 'volume',
    Severity: 'critical',
    Summary: isDiverged ? `volume ${volume.spec.Name} has diverged` : `${named(view, volume)} is missing`,
    Cause: volumeProblems(view, volume, nowMs).join('; '),
    Advice: 'Choose the data that its service should use.',
    Command: command('volume', 'check'),
    Since: '',
  }
}

function unrestored(view: StoreView, volume: Volume, nowMs: number): Finding | undefined {
  const causes = volumeProblems(view, volume, nowMs)
  if (causes.length === 0) return undefined
  // If the cluster has fewer nodes than before, no task may ever ask for the volume.
  const isSpare =
    !volume.problem &&
    !volume.slots.some((claim) => isInService(view, claim)) &&
    view.volumesNamed(volume.spec.Name).some((other) => !isLost(view, other))
  return {
    Kind: 'volume',
    Severity: isSpare ? 'warning' : 'critical',
    Summary: `volume ${volume.spec.Name} waits for its backup`,
    Cause: causes.join('; '),
    Advice: 'Remove the cause; the cluster tries again by itself.',
    Command: command('volume', 'inspect', volume.id),
    Since: volume.restore?.requestedAt ?? '',
  }
}

function uncopied(view: StoreView, volume: Volume, nowMs: number): Finding | undefined {
  // Nobody can copy a volume whose node is down, and that node has its own problem.
  if (isLost(view, volume)) return undefined
  const since = copyLateSince(view, volume, nowMs)
  const isOutdated = hasOutdatedCopy(view, volume, nowMs)
  if (since === undefined && !isOutdated) return undefined
  return {
    Kind: 'volume-copy',
    Severity: isOutdated || volume.copies.length === 0 ? 'critical' : 'warning',
    Summary: `${named(view, volume)} lacks a fresh copy`,
    Cause: volumeProblems(view, volume, nowMs).join('; '),
    Advice: 'Remove the cause; the cluster tries again by itself.',
    Command: command('volume', 'inspect', volumeReference(view, volume)),
    Since: since ?? volume.copies[0]?.takenAt ?? '',
  }
}

function copyLateSince(view: StoreView, volume: Volume, nowMs: number): string | undefined {
  const { problem, copies, meta } = volume
  if (problem?.action !== 'copy') return undefined
  const { copies: wanted, everyMs } = settingsOf(view, [volume])
  // If no copies are configured, the copy was requested manually, and the user has already seen it fail.
  if (wanted === 0) return undefined
  if (problem.nodeId === '') return ageMs(parseTime(problem.at), nowMs) > COPY_TIMEOUT_MS ? problem.at : undefined
  const last = copies.find(({ nodeId }) => nodeId === problem.nodeId)
  const since = last?.takenAt ?? meta.createdAt
  return ageMs(parseTime(since), nowMs) > (last ? everyMs : 0) + COPY_TIMEOUT_MS ? since : undefined
}

/**
 * Reports a failed move or restore, or old data left on another node. What a user requested is listed only while it is recent, because
 * it is not retried and its failure stays in the volume's record.
 */
function unmoved(view: StoreView, volume: Volume, nowMs: number): Finding | undefined {
  const { problem, move } = volume
  if (!problem || problem.action === 'copy') return undefined
  if (problem.nodeId !== '' && !move && !isRecent(problem.at, nowMs)) return undefined
  return {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `${named(view, volume)} ${FAILURES[problem.action]}`,
    Cause: problem.message,
    Advice: 'Remove the cause; its data is unharmed.',
    Command: command('volume', 'inspect', volumeReference(view, volume)),
    Since: problem.at,
  }
}

function recovered(view: StoreView, volume: Volume, nowMs: number): Finding | undefined {
  const { recovery, spec } = volume
  if (!recovery || recovery.isDismissed || !isRecent(recovery.at, nowMs)) return undefined
  return {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `volume ${spec.Name} was replaced by its copy`,
    Cause: `its service ${recoveryText(spec.Name, recovery)}`,
    ...recoveryAdvice(view, volume, recovery),
    Since: recovery.at,
  }
}

function recoveryAdvice(view: StoreView, volume: Volume, { at }: VolumeRecovery): Pick<Finding, 'Advice' | 'Command'> {
  const way = passedOverWay(view, volume)
  const dismiss = command('volume', 'dismiss', volumeReference(view, volume))
  if (!way)
    return {
      Advice: 'Check whether the application misses the last writes. Then dismiss this warning.',
      Command: dismiss,
    }
  const { data, verb, condition } = newerWayWords(view, way, volume.nodeId)
  const newer = `The ${data} is newer than the copy`
  // The advice is printed above the command, so it names that command too, or the dismissal would be the first command offered.
  const step = `${verb} it with \`${way.command}\`${condition}`
  const keep = `To keep the copy instead, run \`${dismiss}\`.`
  const hasRun = parseTime(volume.usedAt) >= parseTime(at)
  return {
    Advice: hasRun
      ? `A ${way.kind === 'backup' ? 'restore' : 'choice of other data'} sets aside all writes since ${toSecond(at)}, when the copy took over. ${newer}: ${step} if its writes matter more. ${keep}`
      : `${newer}: ${step}. ${keep}`,
    Command: way.command,
  }
}

function leftover(view: StoreView, volume: Volume, nowMs: number): Finding | undefined {
  const { spec, lineage, meta } = volume
  const name = spec.Labels[KEPT_LABEL]
  if (name === undefined || !isRecent(meta.createdAt, nowMs) || !recoveredOver(view, name, lineage)) return undefined
  if (isLeftByCarry(view, volume)) return undefined
  const reference = volumeReference(view, volume)
  return {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `node ${nodeName(view, volume.nodeId)} had data of ${name} from before the recovery`,
    Cause: `the backup takes its place, and the data is kept as ${reference}; it may be newer than the backup`,
    Advice: 'Check whether you need it: `swarmctl volume use` chooses it instead of the backup.',
    Command: command('volume', 'inspect', reference),
    Since: meta.createdAt,
  }
}

function leftoverFolder(view: StoreView, volume: Volume, nowMs: number): Finding | undefined {
  const { spec, restored } = volume
  if (!restored?.hasFiles || !restored.keptOn || !isRecent(restored.at, nowMs)) return undefined
  const { keptAs, keptOn, at } = restored
  // The kept files lie beside the target of a symbolic link, or within those of an outer folder.
  const path = keptAs.replace(/^(.*)\.replaced-[\d-]+/s, '$1')
  const move = (from: string, to: string): string => shellText(['mv', '-T', from, to])
  const exchange = `${shellText(['test', '-e', keptAs])} && ${move(path, `${keptAs}.backup`)} && ${move(keptAs, path)}`
  const services = new Set(slotsUsing(view, volume).map(({ service }) => service.spec.Name ?? ''))
  const restarts = [...services].map((name) => `, then \`${command('service', 'update', '--force', name)}\``)
  return {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `node ${nodeName(view, keptOn)} had files at ${spec.Name} from before the recovery`,
    Cause: `the backup takes their place, and they are kept as ${keptAs}; they may be newer than the backup`,
    Advice: `To use them instead of the backup, run \`${exchange}\` on that node${restarts.join('')}. Then, or to keep the backup, dismiss this warning.`,
    Command: command('volume', 'dismiss', volumeReference(view, volume)),
    Since: at,
  }
}

/** An old machine that joins after its folder was restored on another one. Its files stay under their name, so nothing else shows them. */
function folderElsewhere(view: StoreView, { spec, restored, nodeId }: Volume, nowMs: number): Finding | undefined {
  const [home, recovery] = [view.get('node', nodeId), view.get('repository', REPOSITORY_ID)?.recovery]
  if (!home || !restored || !recovery || parseTime(restored.takenAt) > parseTime(recovery.at)) return undefined
  const path = spec.Name
  const node = view
    .list('node')
    .filter(({ id, meta }) => isRecent(meta.createdAt, nowMs) && !view.volumeAt(id, path))
    .filter((one) => one.description.BindContents?.[path] !== undefined && !lacksContents(one, path))
    .find((one) => !hasSameFolder(one, { path, isCreated: false }, folderMark(home, path)))
  if (!node) return undefined
  const use = inlineCommand('volume', 'use', `${nodeReference(view, node.id)}/${path}`)
  return {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `node ${nodeName(view, node.id)} has files at ${path} that the recovered cluster does not use`,
    Cause: `the backup of that folder was restored on node ${nodeName(view, nodeId)}; these files may be newer`,
    Advice: `To use them instead, scale the folder's services to 0, and run ${use}. This warning ends an hour after the node has joined.`,
    Command: command('volume', 'ls'),
    Since: node.meta.createdAt,
  }
}

function named(view: StoreView, { spec, nodeId, awaits }: Volume): string {
  return `volume ${spec.Name}${awaits === 'copies' ? '' : ` on node ${nodeName(view, nodeId)}`}`
}
