// What the plan promises about writes to mounted files.

import t from 'tap'
import type { NodeJson } from '../../src/api/responses/docker-json.ts'
import { mountsText } from '../../src/cli/commands/up/mounts-text.ts'
import type { MountedPath } from '../../src/cli/commands/up/project-paths.ts'

t.test('the plan names the nodes of 0.9.0, which keep no writes', async (t) => {
  const path = { name: './users', kind: 'files', reason: '', uses: [], writes: 'kept' } as unknown as MountedPath
  const said = (SwarmdVersion: string): string => {
    const nodes = [{ Description: { Hostname: 'n2', SwarmdVersion } } as NodeJson]
    return mountsText('shop', [path], { fills: [], states: new Map(), volumes: [], contents: [], nodes })
  }
  t.match(said('0.10.0'), 'what a running replica changes is kept')
  t.match(said('0.9.0'), 'lost with a task on n2 (swarmd 0.9.0)')
})
