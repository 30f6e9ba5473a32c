// Answers where the new volumes of a deployment are to be filled. Changes nothing but the records, which it refreshes first.

import { LIMITS } from '../../../api/limits.ts'
import { commonBindSources, isSystemPath } from '../../../api/mounts/bind-sources.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import type { PathContentsJson, VolumeFillJson, VolumeFillsRequest } from '../../../api/volumes/json.ts'
import { CodedError } from '../../../lib/errors.ts'
import { newService } from '../../specs/service-changes.ts'
import { isDown } from '../../tasks/slots.ts'
import { nodeObstacle } from '../../volumes/moves/targets.ts'
import { fillPlaces } from '../../volumes/placement/fill-places.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { type MaintenanceContext, surveyAll } from './volume-maintenance.ts'

const SIZE_AGE_MS = 3_600_000

/** @throws {CodedError} FAILED_PRECONDITION, INVALID_ARGUMENT, CONFLICT */
export async function planVolumeFills(
  context: MaintenanceContext,
  { Names = [], Services = [], Nodes: nodes = {} }: VolumeFillsRequest,
  askForContents: (paths: readonly string[]) => Promise<readonly PathContentsJson[]>,
): Promise<readonly VolumeFillJson[]> {
  const { view, clock, rights = ADMIN } = context
  if (Names.length > LIMITS.filledVolumes || Services.length > LIMITS.releaseServices)
    throw invalidArgument(
      `a deployment fills ${LIMITS.filledVolumes} volumes of ${LIMITS.releaseServices} services at most`,
    )
  // A node may have a volume that has no record yet. A fill on another node would then make two of one name.
  for (const [nodeId, answer] of await surveyAll(context, SIZE_AGE_MS)) {
    const node = view.get('node', nodeId)
    if (typeof answer !== 'string' || isDown(node) || nodeObstacle(node)) continue
    const why = `node ${nodeName(view, nodeId)} has not listed its volumes (${answer})`
    throw new CodedError('CONFLICT', `cannot fill volumes now, because ${why}: try again`)
  }
  const writer = { wallMs: clock.wallMs(), rights }
  const services = Services.map((spec, at) => newService(writer, `planned-${at}`, spec, ''))
  const paths = Services.flatMap(commonBindSources).flatMap(({ path }) => (isSystemPath(path) ? [] : path))
  return fillPlaces(view, services, Names, { contents: await askForContents([...new Set(paths)]), nodes })
}
