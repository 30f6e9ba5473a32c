// The flag of `up` that says how long the new tasks of one release may take to listen, and to pass their health checks.

import { MAX_FIRST_START_MS } from '../../../api/tasks/first-start.ts'
import { ValueError } from '../../../lib/go-text/strconv.ts'
import { parseDuration } from '../../../lib/go-text/units.ts'
import { type Flag, parsed } from '../../line/flags.ts'

export const firstStartFlag: Flag = {
  name: 'first-start',
  type: parsed('duration', (text) => {
    const ms = parseDuration(text) / 1e6
    if (ms < 0 || ms > MAX_FIRST_START_MS) throw new ValueError('must be from 0s to 24h')
  }),
  help: 'How long a new task may take to listen and pass its health check, unless its service has io.swarmctl.first-start',
  shownDefault: '10m',
}
