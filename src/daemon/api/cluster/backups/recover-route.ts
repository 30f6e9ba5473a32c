// `POST /swarmd/backups/recover`. The user's password stays in the memory of this request.

import type { RecoverLine, RecoverRequest } from '../../../../api/backups/recover-json.ts'
import { parseAccess } from '../../../../api/backups/repository-access.ts'
import { flag, object, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { Mutex } from '../../../../lib/async/mutex.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { parseTime } from '../../../../lib/time/clock.ts'
import { type Call, decodeJson } from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'
import { type RecoverOptions, recover } from './recover.ts'

const requestDecoder = object<
  Omit<RecoverRequest, 'Access' | 'OldPassword'> & { readonly Access?: unknown; readonly OldPassword?: unknown }
>({
  Access: (value) => value,
  OldPassword: (value) => value,
  At: text,
  Snapshot: text,
  Cluster: text,
  Rehearsal: flag,
  TrustWorkers: flag,
  ListenAddr: text,
  AdvertiseAddr: text,
  DataPathAddr: text,
  Availability: text,
})

export function recoverRoutes(server: RecoverOptions['server']): readonly Route[] {
  /** A repeated request waits until the interrupted one has ended. */
  const mutex = new Mutex()
  return [
    nodeRoute(
      'POST',
      '/swarmd/backups/recover',
      {
        action: 'administer',
        object: 'machine',
        purpose: 'Makes this machine the only manager of the cluster that a repository holds.',
        body: 'RecoverRequest',
        answer: 'lines of RecoverLine',
      },
      async (call) => {
        const { response, signal } = call
        const say = (line: RecoverLine): void => {
          if (!response.headersSent) response.writeHead(200, { 'Content-Type': 'application/json' })
          response.write(`${JSON.stringify(line)}\n`)
        }
        const options = { ...requested(call), server, state: () => call.state(), say, signal }
        try {
          say({ Recovered: await mutex.run(() => recover(options)) })
        } catch (error) {
          if (!response.headersSent) throw error
          say({ Error: errorMessage(error) })
        }
        response.end()
      },
    ),
  ]
}

function requested(call: Call): Omit<RecoverOptions, 'server' | 'state' | 'say' | 'signal'> {
  const request = decodeJson(call, requestDecoder)
  const { At = '', Cluster = '', Rehearsal = false, TrustWorkers = false, Availability = '' } = request
  const availability = (['active', 'pause', 'drain'] as const).find((each) => each === (Availability || 'active'))
  if (availability === undefined) throw refusal('invalid availability: must be active, pause or drain')
  const untilMs = At === '' ? Infinity : parseTime(At)
  if (Number.isNaN(untilMs)) throw refusal('invalid time: must be in the format of RFC 3339')
  const { isReadOnly: _, ...access } = parseAccess(request.Access)
  return {
    access: { ...access, ...(Rehearsal && { isReadOnly: true }) },
    oldPassword:
      request.OldPassword === undefined
        ? undefined
        : parseAccess({ ...access, password: request.OldPassword }).password,
    node: {
      listenAddress: request.ListenAddr ?? '0.0.0.0:2377',
      advertiseAddress: request.AdvertiseAddr ?? '',
      dataPathAddress: request.DataPathAddr ?? '',
      availability,
    },
    wanted: { untilMs, writer: Cluster, id: request.Snapshot ?? '' },
    isRehearsal: Rehearsal,
    trustsWorkers: TrustWorkers,
  }
}
