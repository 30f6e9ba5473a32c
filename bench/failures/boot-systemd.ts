/** The measure of boot.ts on two Debian machines, where systemd starts the engine and the units of our package. It needs `make package`. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../../test/e2e/support/compose-installation.ts'
import type { Bench, Figure, Measure } from '../support/measure.ts'
import { newLabOf } from '../support/new-lab.ts'
import { BOOT_FIGURE, bootTimes, COMPOSE, PROJECT_FILES, type Server } from './boot-times.ts'

const LIMIT_MS = 300_000
const OURS = 'dpkg -i program; swarmctl swarm init; swarmctl up --resolve-image=never'
const THEIRS = 'chmod +x program; ./program up -d --pull=never'

function builtPackage(): string {
  const folder = join(projectRoot, 'dist/packages')
  const name = existsSync(folder) && readdirSync(folder).find((file) => file.endsWith('_amd64.deb'))
  if (!name) throw new Error('there is no package: run "make package ARGS=amd64"')
  return join(folder, name)
}

/** @param lines start the project, in a folder that has its files and a copy of `program` */
function serverOn(machine: DebianMachine, title: string, program: string, lines: string): Server {
  const type = (line: string, input: Uint8Array | string = ''): Promise<string> =>
    must(machine.execArgv(['sh', '-ec', `mkdir -p /srv/shop; cd /srv/shop; ${line}`]), { input, timeoutMs: LIMIT_MS })
  return {
    title,
    address: machine.address,
    bringUp: async () => {
      for (const [name, content] of Object.entries({ ...PROJECT_FILES, program: readFileSync(program) }))
        await type(`cat >${name}`, content)
      await type(lines)
    },
    docker: (args) => machine.exec(['docker', ...args]),
    boot: () => machine.powerOn(),
    powerOff: () => machine.powerOff(),
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!COMPOSE_PROGRAM) throw new Error(String(WITHOUT_COMPOSE))
  const ours = builtPackage()
  const lab = await DebianLab.up({ name: newLabOf(bench.labName), count: 2, images: 'compose' })
  try {
    const values = await bootTimes(bench, lab, [
      serverOn(lab.machine('n1'), bench.ours.title, ours, OURS),
      serverOn(lab.machine('n2'), COMPOSE, COMPOSE_PROGRAM, THEIRS),
    ])
    return [values.figure(bench, { ...BOOT_FIGURE, name: `${BOOT_FIGURE.name}: with systemd`, target: 1.4 }, COMPOSE)]
  } finally {
    await lab.down()
  }
}

export const bootSystemd: Measure = { name: 'systemd', minutes: 4, onlyIfNamed: true, hasOwnLab: true, run }
