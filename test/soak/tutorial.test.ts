// Types the commands of docs/guides/tutorial.md on three hosts, and compares what they print with the page. The hosts have swarmd already;
// soak/fresh-machine and soak/systemd show the installation.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { FILE_TIMEOUT_MS } from '../e2e/support/shared-lab.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { isShownOutput, type TutorialStep, tutorialSteps } from '../support/tutorial.ts'

const WAIT_MS = 120_000
const SHOWN_SUBNET = '192.168.1.'
const TOKEN = /SWMTKN-1-\S+/
/** A reader repeats these commands until the cluster has caught up. All others run once. */
const READS = /^curl |^swarmctl (?:why|\w+ ls|stack services)\b/
/** The lab reaches no registry. */
const NO_REGISTRY = /^image \S+ could not be accessed on a registry[\s\S]*?\n\n/gm

const own = { name: 'tutorial', dir: defaultLabDir('tutorial') }
t.setTimeout(FILE_TIMEOUT_MS)
t.teardown(() => Lab.down(own))
const lab = await Lab.up({ ...own, managers: 3, workers: 0, images: 'https', log: (line) => t.comment(line) })
for (const host of lab.hosts) await host.docker(['tag', 'caddy:lab', 'caddy:2.11.2'])
const subnet = lab.clientAddress.replace(/\d+$/, '')
let lastToken = ''

/** @throws if the command fails or prints something else */
async function type({ host: name, line, output }: Extract<TutorialStep, { kind: 'command' }>): Promise<true> {
  const host = lab.host(name)
  const shell = `exec 2>&1; cd "$1"; swarmctl() { "${process.execPath}" "${swarmctlProgram}" "$@"; }`
  const command = line.replaceAll(SHOWN_SUBNET, subnet).replace(TOKEN, lastToken)
  const argv = ['bash', '--norc', '-c', `${shell}; ${command}`, 'bash', host.paths.dir]
  const { code, stdout } = await host.exec(argv, { env: host.clientEnv('swarmd') })
  lastToken = TOKEN.exec(stdout)?.[0] ?? lastToken
  const printed = stdout.replaceAll(subnet, SHOWN_SUBNET).replace(NO_REGISTRY, '')
  // A plan with changes ends with 2.
  if (code === (line.includes('stack plan') ? 2 : 0) && isShownOutput(output, printed)) return true
  throw new Error(`${name}$ ${line}\nended with ${code} and printed:\n${printed}\nThe page shows:\n${output}`)
}

t.test('the commands of the tutorial print what it shows', async (t) => {
  for (const step of tutorialSteps(readFileSync(join(projectRoot, 'docs/guides/tutorial.md'), 'utf8'))) {
    if (step.kind === 'file') writeFileSync(join(lab.host('n1').paths.dir, step.name), step.text)
    else if (step.kind === 'power') await (step.isOn ? lab.host(step.host).boot() : lab.host(step.host).powerOff())
    else t.ok(await (READS.test(step.line) ? waitFor(step.line, () => type(step), WAIT_MS) : type(step)), step.line)
  }
})
