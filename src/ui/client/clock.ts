// The page's one clock.

import { type Clock, SystemClock } from '../../lib/time/clock.ts'

export const clock: Clock = new SystemClock()
