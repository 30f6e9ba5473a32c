// The page's one clock.

import { type Clock, SystemClock } from '../../lib/clock.ts'

export const clock: Clock = new SystemClock()
