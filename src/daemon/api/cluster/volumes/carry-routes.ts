// `/swarmd/stacks/{id}/carry`: takes a project's data from Compose's folders into volumes, or back.

import { always, flag, labels, list, object, text } from '../../../../api/validation/decode.ts'
import type { CarriedJson, CarryJson, CarryRequest } from '../../../../api/volumes/carry.ts'
import { ALIVE_EVERY_MS } from '../../../../api/volumes/commands.ts'
import { KeyedMutex } from '../../../../lib/async/keyed-mutex.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { carryData, planCarries } from '../../../../manager/control/stacks/carry-data.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { type Call, decodeJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { maintenanceOf } from './volume-routes.ts'

const requestDecoder = object<CarryRequest>({
  Carries: list(
    object<CarryJson>({
      Name: always(text, ''),
      Path: always(text, ''),
      NodeID: always(text, ''),
      IsFile: always(flag, false),
      Volume: always(text, ''),
      IsToVolume: always(flag, false),
      Labels: always(labels, {}),
      Writers: always(list(text), []),
      KeepsFolder: always(flag, false),
      LeavesVolume: always(flag, false),
    }),
  ),
  Services: list(text),
})

export function carryRoutes(server: ServerContext<VolumeAccess>): readonly Route[] {
  const stacks = new KeyedMutex()
  const common = { action: 'administer', object: 'stack', body: 'CarryRequest' } as const
  return [
    leaderRoute(
      'POST',
      '/swarmd/stacks/{id}/carry-plan',
      { ...common, purpose: 'Says what a carry would do, or why it cannot. Changes nothing.', answer: 'CarriedJson' },
      async (call, state) => {
        const [context, request] = [maintenanceOf(server, state, call), decodeJson(call, requestDecoder)]
        await answerAtLength(server, call, async () => ({ Plans: await planCarries(context, call.id, request) }))
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/stacks/{id}/carry',
      {
        ...common,
        purpose:
          "Carries the data of stopped services between Compose's folders and volumes, and renames the outdated side.",
        answer: 'CarriedJson',
      },
      async (call, state) => {
        const [context, request] = [maintenanceOf(server, state, call), decodeJson(call, requestDecoder)]
        await answerAtLength(server, call, async () => ({
          Notes: await stacks.run(call.id, () => carryData(context, call.id, request)),
        }))
      },
    ),
  ]
}

/** A copy may take hours, and a manager that forwards the request gives up on a silent leader. So the answer begins with white space. */
async function answerAtLength(
  { clock }: ServerContext<VolumeAccess>,
  { response, signal }: Call,
  work: () => Promise<CarriedJson>,
): Promise<void> {
  const over = new AbortController()
  response.writeHead(200, { 'Content-Type': 'application/json' })
  const answer = work()
    .catch((error: unknown): CarriedJson => ({ Error: errorMessage(error) }))
    .finally(() => over.abort())
  while (!over.signal.aborted && !signal.aborted) {
    response.write('\n')
    await sleep(clock, ALIVE_EVERY_MS, over.signal, signal)
  }
  response.end(JSON.stringify(await answer))
}
