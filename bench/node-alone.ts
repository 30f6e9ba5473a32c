/** Runs node-alone-program.ts on a lab's hosts, with the disk and the links that swarmd has there. The processes end with their lab. */
import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../lab/lab-host.ts'
import { inNetns } from '../lab/network.ts'
import { productNode } from '../lab/product-node.ts'
import { must } from '../lab/run.ts'

export const NODE_ALONE = 'Node.js alone'

const SELF_SIGNED = 'openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=alone'

const folderOf = (host: LabHost): string => join(host.paths.dir, 'alone')

/** The first host leads. */
export async function startNodeAlone(
  hosts: readonly LabHost[],
): Promise<{ readonly pids: readonly number[]; readonly socketPath: string }> {
  const [leader, ...followers] = hosts
  if (!leader) throw new Error('the lab has no hosts')
  const pem = await must(SELF_SIGNED.split(' '))
  for (const folder of hosts.map(folderOf)) {
    mkdirSync(folder)
    writeFileSync(join(folder, 'tls.pem'), pem)
  }
  const pids = await Promise.all(followers.map((host) => start(host, [])))
  return { pids: [await start(leader, followers), ...pids], socketPath: join(folderOf(leader), 'api.sock') }
}

/** @returns its pid, once it is ready */
function start(host: LabHost, followers: readonly LabHost[]): Promise<number> {
  const program = [productNode, join(import.meta.dirname, 'node-alone-program.js')]
  const [command = '', ...args] = [...inNetns(host.plan.netns), ...program, ...followers.map(({ address }) => address)]
  // Its own session, as swarmd has: the kernel may share processor time by session.
  const options = { cwd: folderOf(host), detached: true, env: { PATH: process.env.PATH } }
  const child = spawn(command, args, { ...options, stdio: ['ignore', 'pipe', 'inherit'] })
  return new Promise((resolve, reject) => {
    child.stdout.once('data', () => resolve(child.pid ?? 0))
    child.once('error', reject).once('exit', () => reject(new Error(`${NODE_ALONE} did not start on ${host.name}`)))
  })
}
