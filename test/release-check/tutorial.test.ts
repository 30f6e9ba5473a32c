// Types the commands of docs/guides/tutorial.md beside three bare Debian machines, and compares what they print with the page. The machines
// reach no registry. So the test loads the image into their new engines, and an override file tells `up` not to pull it.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { FILE_TIMEOUT_MS } from '../e2e/support/shared-lab.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { isShownOutput, type TutorialStep, tutorialSteps } from '../support/tutorial.ts'

const WAIT_MS = 120_000
const SHOWN_SUBNET = '192.168.1.'
/** A reader repeats these commands until the cluster has caught up. All others run once. */
const READS = /^curl |^swarmctl (?:why|\w+ ls|stack services)\b/

t.setTimeout(FILE_TIMEOUT_MS)
const lab = await DebianLab.up({ name: 'tutorial', engine: false })
t.teardown(() => lab.down())
const folder = t.testdir({ 'compose.override.yaml': 'services: {web: {pull_policy: never}}' })
const subnet = lab.machine('n1').address.replace(/\d+$/, '')

/** @throws if the command fails or prints something else */
async function type({ line, output }: Extract<TutorialStep, { kind: 'command' }>): Promise<true> {
  const command = `exec 2>&1; export no_proxy='*'; ${line.replaceAll(SHOWN_SUBNET, subnet)}`
  const { code, stdout } = await lab.client(['bash', '--norc', '-c', command], {
    cwd: folder,
    timeoutMs: FILE_TIMEOUT_MS,
  })
  const printed = stdout.replaceAll(subnet, SHOWN_SUBNET)
  if (code === 0 && isShownOutput(output, printed)) return true
  throw new Error(`$ ${line}\nended with ${code} and printed:\n${printed}\nThe page shows:\n${output}`)
}

async function loadImage(): Promise<void> {
  await lab.loadImages('https')
  const tags = 'docker tag caddy:lab caddy:2.11.3; docker tag haproxy:lab haproxy:3.2'
  for (const machine of lab.machines) await must(machine.execArgv(['sh', '-ec', tags]))
}

t.test('the commands of the tutorial print what it shows', async (t) => {
  for (const step of tutorialSteps(readFileSync(join(projectRoot, 'docs/guides/tutorial.md'), 'utf8'))) {
    if (step.kind === 'file') writeFileSync(join(folder, step.name), step.text)
    else if (step.kind === 'power') await lab.machine(step.host)[step.isOn ? 'powerOn' : 'powerOff']()
    else {
      t.ok(await (READS.test(step.line) ? waitFor(step.line, () => type(step), WAIT_MS) : type(step)), step.line)
      if (step.line.startsWith('swarmctl cluster create')) await loadImage()
    }
  }
})
