// Types the README's transcript into the real CLI, before a leader on virtual time, and compares what a terminal shows.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { Ran } from './cli/compose-run.ts'
import { screenLines } from './support/screen.ts'
import { ServedCluster } from './support/served-cluster.ts'
import { isShownOutput, tutorialSteps } from './support/tutorial.ts'

/** The containers of a served cluster behave as their image's tag says. */
const BEHAVIOURS: Readonly<Record<string, string>> = { 1: 'ok', 2: 'sick-6000' }
const FAILED_CHECK = { ExitCode: 1, Output: 'wget: server returned error: HTTP/1.1 500 Internal Server Error' }

function type(served: ServedCluster, line: string): Promise<Ran> {
  const [, tag = '', command = ''] = /^(?:TAG=(\w+) )?swarmctl (.*)$/.exec(line) ?? []
  const words = command.split(' ').map((word) => (word.endsWith('.yml') ? join(served.folder, word) : word))
  // no registry has these images
  const flags = words.includes('deploy') ? ['--resolve-image=never'] : []
  return served.swarmctl([...words, ...flags], { isTTY: true, environment: { TAG: BEHAVIOURS[tag] ?? '' } })
}

t.test(
  'a deployment, an update that its health check stops, and the rollback print what the README shows',
  async (t) => {
    const served = await ServedCluster.start(t)
    served.cluster.sickCause = { HealthCheck: FAILED_CHECK }
    served.access.logs = async function* () {}
    await served.swarmctl(['network', 'create', '--ingress', '-d', 'overlay', 'ingress'])
    const exitCodes: number[] = []
    for (const step of tutorialSteps(readFileSync('README.md', 'utf8'))) {
      if (step.kind === 'file') writeFileSync(join(served.folder, step.name), step.text)
      if (step.kind !== 'command') continue
      const { exitCode, stdout, stderr } = await type(served, step.line)
      const printed = screenLines(stdout + stderr).join('\n')
      t.ok(isShownOutput(step.output, printed), step.line, { printed })
      exitCodes.push(exitCode)
    }
    t.strictSame(exitCodes, [0, 1, 0])
  },
)
