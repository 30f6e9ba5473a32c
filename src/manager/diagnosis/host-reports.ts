// What nodes report about the hosts of external services.

import { EXTERNAL_UNKNOWN } from '../../api/networks/data-plane.ts'
import type { Service } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { StoreView } from '../store/types.ts'
import type { Obstacle } from './external-obstacles.ts'

/** The first reported cause with this code for each service, by its id. The report of a node that is down is outdated. */
export function hostReports(view: StoreView, wanted: string): ReadonlyMap<string, string> {
  const causes = new Map<string, string>()
  for (const { id, status, description, dataPath } of view.list('node')) {
    for (const { code, subject, message } of status.state === 'down' ? [] : (dataPath?.problems ?? []))
      if (code === wanted && !causes.has(subject))
        causes.set(subject, `on node ${description.Hostname || id}, ${message}`)
  }
  return causes
}

export function unknownHost(view: StoreView, { id, spec }: Service): readonly Obstacle[] {
  const Summary = externalHost(spec) && hostReports(view, EXTERNAL_UNKNOWN).get(id)
  if (!Summary) return []
  const Advice = `Give the label ${SERVICE.external.label} the host's full DNS name or its address: /etc/hosts and search domains do not count.`
  return [{ Summary, Advice }]
}
