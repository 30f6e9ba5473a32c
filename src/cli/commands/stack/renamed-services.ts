// A service that is renamed in its file stays until it is removed, so two programs would write to the same data. Pure.

import { BASE_IMAGES } from '../../../api/database/guess.ts'
import { databaseRole } from '../../../api/database/role.ts'
import { isStandInName } from '../../../api/hooks/step-job.ts'
import { commonBindSources } from '../../../api/mounts/bind-sources.ts'
import { writtenVolumes } from '../../../api/mounts/data-mounts.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { repositoryOfImage } from '../../../api/validation/image-reference.ts'
import { PROGRAM } from '../../line/program.ts'

export interface SecondWriter {
  readonly text: string
  /** Whether one database would run twice. Other programs can often share data safely, as two web servers share uploads. */
  readonly isDatabase: boolean
}

/**
 * @param wanted the services that are deployed now
 * @param inFile the names of all services of the file
 */
export function secondWriters(
  wanted: readonly ServiceSpec[],
  inFile: readonly string[],
  current: readonly ServiceSpec[],
): readonly SecondWriter[] {
  const added = wanted.filter(({ Name }) => !current.some((spec) => spec.Name === Name))
  const surplus = current.filter(
    ({ Name = '', Mode }) => !isStandInName(Name) && !inFile.includes(Name) && Mode?.Replicated?.Replicas !== 0,
  )
  return surplus.flatMap((old) =>
    added.flatMap((next) => {
      const shared = writtenData(next).find((name) => writtenData(old).includes(name))
      if (shared === undefined) return []
      return {
        text: `${old.Name} is no longer in the file but stays, so it shares the ${shared} with ${next.Name}. Two writers damage most databases. Keep the old name, or remove that service first, which keeps its data: ${PROGRAM} service rm ${old.Name}`,
        isDatabase: isSameDatabase([old, next], [...wanted, ...current]),
      }
    }),
  )
}

function writtenData(spec: ServiceSpec): readonly string[] {
  const folders = commonBindSources(spec).flatMap(({ holdsData, path }) => (holdsData ? `folder ${path}` : []))
  return [...writtenVolumes(spec).map((name) => `volume ${name}`), ...folders]
}

/** An unknown image that both services have may be built from a database's, so it is judged as one of those. */
function isSameDatabase(specs: readonly [ServiceSpec, ServiceSpec], stack: readonly ServiceSpec[]): boolean {
  const containers = specs.map(({ TaskTemplate }) => TaskTemplate?.ContainerSpec ?? {})
  const hasOneImage = new Set(containers.map(({ Image = '' }) => repositoryOfImage(Image))).size === 1
  return [{}, ...(hasOneImage ? BASE_IMAGES.map((Image) => ({ Image })) : [])].some((guess) => {
    const [old, next] = specs.map(
      (spec, at) =>
        databaseRole({ ...containers[at], ...guess }, spec.Labels, { isOneShot: () => isOneShot(spec, stack) })?.place,
    )
    return old && next && old.mount.Source === next.mount.Source && old.path === next.path
  })
}

function isOneShot({ Name, Mode }: ServiceSpec, stack: readonly ServiceSpec[]): boolean {
  if (Mode?.ReplicatedJob || Mode?.GlobalJob) return true
  const needs = stack.flatMap(({ Labels }) => dependenciesOf(Labels))
  return needs.some(({ service, condition }) => service === Name && condition === 'completed')
}
