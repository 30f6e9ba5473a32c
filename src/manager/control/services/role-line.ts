// States in one line whether a service counts as a database, who has said so, and what follows from it.

import { DATABASE_LABEL, type DatabaseRole, databaseLabel } from '../../../api/database/role.ts'
import { writtenData } from '../../../api/mounts/written-places.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { BINDS_LABEL, labelledToStay } from '../../../api/volumes/labels.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { StoreView } from '../../store/types.ts'
import { writtenPaths } from '../../tasks/bind-data.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { serviceRole } from '../../tasks/service-role.ts'
import { replicas, serviceKind } from '../../tasks/service-settings.ts'
import { isSoleServer } from '../../tasks/sole-server.ts'

/**
 * undefined for a service that neither a label nor the guess says anything about.
 * @param deployed the services that are deployed with this one
 */
export function roleLine(
  view: StoreView,
  spec: ServiceSpec,
  deployed: readonly ServiceSpec[] = [],
): string | undefined {
  if (externalHost(spec)) return undefined
  const name = spec.Name ?? 'the service'
  if (databaseLabel(spec.Labels) === 'none') return `${name} is no database, says its label ${DATABASE_LABEL}`
  const role = serviceRole(view, spec, { deployed })
  const isSole = role !== undefined && isSoleServer(view, spec)
  if (!role || !(role.place || isSole)) return undefined
  const who = role.saidBy === 'label' ? `says its label ${DATABASE_LABEL}` : 'guessed from its image and command'
  const rules = [...(isSole ? ['one server at a time', 'updates are stop-first'] : []), ...folderRule(view, spec, role)]
  const data = role.directory ?? 'a volume of its image'
  return printable(
    `${name} is a database with its data in ${data}, ${who}${rules.length > 0 ? ': ' : ''}${rules.join('; ')}`,
  )
}

function folderRule(view: StoreView, spec: ServiceSpec, role: DatabaseRole): readonly string[] {
  const slot = slotOf({ id: '', spec }, 1)
  const data = writtenData(slot).find(({ mount }) => mount === role.place?.mount)
  if (!data || !writtenPaths(slot).includes(data.place) || serviceKind(spec) !== 'replicated') return []
  const folder = data.mount.Type === 'bind' ? data.mount.Source : data.place
  const stays = labelledToStay(true, {}, spec.Labels, view.cluster()?.spec.Labels)
  if (stays ?? role.waitsForFolder) return [`it waits for its folder ${folder}`]
  if (stays === false) return [`with ${BINDS_LABEL}=anywhere, it moves without its data in ${folder}`]
  const reason = replicas(spec) > 1 ? 'it has several replicas' : 'another server of its image is on its network'
  return [
    `it counts as a member of a cluster, because ${reason}, so it moves without its data in ${folder}. The label ${DATABASE_LABEL}=${role.directory} keeps it with its data`,
  ]
}
