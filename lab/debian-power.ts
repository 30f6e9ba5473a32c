/**
 * The power supply of one machine of debian-lab.ts, as a program: it boots the machine, and boots it again after each `reboot`. Every boot
 * gets a new network namespace, because a real one also forgets its links and rules.
 *
 *   debian-power.js LAB_DIR MACHINE
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { DebianLab } from './debian-lab.ts'
import { projectRoot } from './layout.ts'
import { connectHost, inNetns } from './network.ts'
import { placeAtProvider } from './router.ts'
import { must } from './run.ts'

// The engine gets a folder of the real disk, because its overlays cannot lie on an overlay.
const MOUNT_AND_BOOT = `cd "$1"
mount -t overlay overlay -o "lowerdir=$2,upperdir=disk,workdir=overlay" root
mkdir -p root/var/lib/docker
mount --bind docker root/var/lib/docker
exec "$3" "$1/root" --keep-network`

const [dir = '', name = ''] = process.argv.slice(2)
const lab = DebianLab.attach(dir)
const machine = lab.machine(name)
const reason = join(machine.disk, '.shutdown')
do {
  await connectHost(lab.name, machine.plan)
  if (lab.isRouted) await placeAtProvider(machine.plan)
  else await must(['ip', '-n', machine.plan.netns, 'route', 'add', 'default', 'dev', 'eth0'])
  rmSync(reason, { force: true })
  const contained = [join(projectRoot, 'lab/contained.sh'), machine.plan.netns]
  const boot = ['bash', '-euc', MOUNT_AND_BOOT, 'bash', machine.dir, lab.layers, join(projectRoot, 'lab/boot-root.sh')]
  const argv = ['--pdeathsig=KILL', ...inNetns(machine.plan.netns), ...contained, ...boot]
  await once(spawn('setpriv', argv, { stdio: 'inherit' }), 'exit')
  await machine.unplug()
} while (existsSync(reason) && readFileSync(reason, 'utf8').trim() === 'reboot')
