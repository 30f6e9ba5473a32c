// States in one line whether a service counts as a database, who has said so, and what follows from it.

import { DATABASE_LABEL, databaseLabel } from '../../../api/database/role.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { StoreView } from '../../store/types.ts'
import { serviceRole } from '../../tasks/service-role.ts'
import { isSoleServer } from '../../tasks/sole-server.ts'

/** undefined for a service that neither a label nor the guess says anything about. */
export function roleLine(view: StoreView, spec: ServiceSpec): string | undefined {
  if (externalHost(spec)) return undefined
  const name = spec.Name ?? 'the service'
  if (databaseLabel(spec.Labels) === 'none') return `${name} is no database, says its label ${DATABASE_LABEL}`
  const role = serviceRole(view, spec)
  const isSole = role !== undefined && isSoleServer(view, spec)
  if (!role || !(role.place || isSole)) return undefined
  const who = role.saidBy === 'label' ? `says its label ${DATABASE_LABEL}` : 'guessed from its image and command'
  const rules = isSole ? ': one server at a time; updates are stop-first' : ''
  return printable(
    `${name} is a database with its data in ${role.directory ?? 'a volume of its image'}, ${who}${rules}`,
  )
}
