// Names kept data with writes that the copy or snapshot which has replaced it lacks. This is only a hint, because the service runs, and
// only the user knows whether those writes matter.

import type { Service, Volume } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { lateWritesOf } from '../volumes/records/late-writes.ts'
import { nodeName, toSecond, volumeReference } from '../volumes/records/volume-texts.ts'
import { command } from './problem.ts'

/** @param stacks if given, only the hints for volumes of these stacks */
export function lateWriteHints(view: StoreView, stacks: readonly string[] | undefined): readonly HintJson[] {
  const isAsked = ({ spec, slots }: Volume): boolean =>
    stacks?.includes(spec.Labels[STACK_LABEL] ?? slots[0]?.stack ?? '') ?? true
  return view
    .list('volume')
    .filter(isAsked)
    .flatMap((volume) => hintsOf(view, volume))
}

/** The same for `swarmctl why`. */
export function lateWriteLines(view: StoreView, { spec }: Service): readonly string[] {
  return view
    .volumesOfService(spec.Name ?? '')
    .flatMap((volume) => hintsOf(view, volume))
    .map(({ Summary, Advice, Command }) => `${Summary}, which \`${Command}\` exports. ${Advice}`)
}

function hintsOf(view: StoreView, volume: Volume): readonly HintJson[] {
  return lateWritesOf(view, volume).map(({ kept, replacedAt, takenAt, writtenAt }) => {
    const reference = volumeReference(view, kept)
    const node = `node ${nodeName(view, kept.nodeId)}`
    const isLate = parseTime(writtenAt) > parseTime(replacedAt)
    const replaced = `volume ${volume.spec.Name} was replaced at ${toSecond(replacedAt)} by data of ${toSecond(takenAt)}`
    const use = isLate ? `${node} used the old data until ${toSecond(writtenAt)}` : `${node} is back with the old data`
    const dismiss = command('volume', 'dismiss', reference)
    const removal = command('volume', 'rm', '--force', reference)
    return {
      Summary: `${replaced}, but ${use}; ${isLate ? 'those writes' : 'any later writes'} are only in ${reference}`,
      Advice: `Look at that data in an export. \`${dismiss}\` ends this hint and keeps the data. If you do not need it, \`${removal}\` deletes it.`,
      Command: command('volume', 'backup', '-o', `${kept.spec.Name}.tar`, reference),
    }
  })
}
