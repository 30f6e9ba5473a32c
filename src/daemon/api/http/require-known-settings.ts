// Makes a follower refuse settings that are too new for the cluster, before it forwards the request. An older leader would store the
// unknown label and ignore it.

import { serviceSpecDecoder } from '../../../api/validation/service-decoder.ts'
import { requireServiceLabelLevels } from '../../../manager/specs/required-level.ts'
import { findOptional } from '../../../manager/store/lookup.ts'
import { OWN_FEATURE_LEVEL } from '../../../manager/store/own-level.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import type { Call } from './call.ts'
import { decodeJson } from './call.ts'

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireKnownSettings(view: StoreView, call: Call): void {
  if ((view.cluster()?.featureLevel ?? 0) >= OWN_FEATURE_LEVEL) return
  const path = call.authorized.route?.path
  if (path !== '/services/create' && path !== '/services/{id}/update') return
  const stored = path === '/services/create' ? undefined : findOptional(view, 'service', call.id)
  requireServiceLabelLevels(view, decodeJson(call, serviceSpecDecoder), stored?.spec)
}
