// Names what a task has written to a path that has since become data. The check before a deployment cannot see a write that comes after it,
// as when a program saves while it stops.

import { posix } from 'node:path'
import { keptMounts, writeChoices } from '../../../api/mounts/written-files.ts'
import { writerOf } from '../../../api/mounts/written-volume.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { Context } from '../../command.ts'
import { ignoreDaemonError } from '../../docker/client.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'
import { dataTargets, NAMED_FILES, readWrittenFiles, type WrittenSite } from './written-files.ts'

type Site = Pick<WrittenSite, 'stack' | 'paths' | 'current' | 'volumes'>

/** For after a deployment, which a failed request must not fail. */
export async function lateWriteWarnings(
  context: Context,
  desired: DesiredStack,
  site: Site,
): Promise<readonly string[]> {
  const open = desired.services.flatMap(({ Spec: spec }) =>
    dataTargets(site.stack, site.paths, spec)
      .filter((target) => writeChoices(spec.Labels).get(target) !== 'drop' && mayHaveWritten(site, spec, target))
      .map((target) => ({ service: spec.Name, target })),
  )
  if (open.length === 0) return []
  const written = await readWrittenFiles(context, site.stack).catch(ignoreDaemonError)
  const late = (written?.Files ?? []).filter(({ Volume, Target }) =>
    open.some(({ service, target }) => target === Target && service === writerOf(Volume)?.serviceName),
  )
  return [...groupBy(late, ({ Volume }) => Volume)].map(([volume, files]) => {
    const named = someOf(files.map(({ Target, Path }) => posix.join(Target, Path)).sort(), NAMED_FILES)
    return printable(
      `WARNING: ${writerOf(volume)?.serviceName} has changed ${named} before that path became data, and the data did not get those changes. They are kept in the volume ${volume}. To go on without them, add: --leave-volume ${volume}`,
    )
  })
}

function mayHaveWritten({ current, volumes }: Site, { Name }: ServiceSpec, target: string): boolean {
  if (volumes.some((volume) => writerOf(volume.Name)?.serviceName === Name)) return true
  const { Labels = {}, TaskTemplate } = current.find((one) => one.Name === Name) ?? {}
  return (
    SERVICE.writtenFiles.label in Labels &&
    keptMounts(TaskTemplate?.ContainerSpec, Labels).some(({ path }) => path === target)
  )
}
