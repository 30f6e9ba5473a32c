// The secret driver of a simulated manager. It takes some time and is sometimes unreachable.

import { CodedError } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { type Clock, sleep } from '../../../src/lib/time/clock.ts'
import type { SecretDrivers } from '../../../src/manager/dispatcher/secret-request.ts'

const SLOWEST_MS = 3_000
const AWAY = 0.2

export function simulatedSecretDriver(clock: Clock, random: SeededRandom): SecretDrivers {
  return {
    async get(_driver, { TaskID }, signal) {
      await sleep(clock, random.below(SLOWEST_MS), signal)
      if (random.float() < AWAY)
        throw new CodedError('PLUGIN_UNREACHABLE', 'the secret driver cannot be reached', { retryable: true })
      return Buffer.from(`for ${TaskID}`)
    },
  }
}
