// Logins that a released build has stored lack their padding. They work after the upgrade, with a real registry: on the machine's
// engine, and on Debian sid's with containerd's image store.

import { join } from 'node:path'
import t from 'tap'
import { CONTAINERD_STORE } from '../../lab/engine-releases.ts'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { run } from '../../lab/run.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { Registry, trustRegistry } from '../e2e/support/registry.ts'
import { releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 120_000
/** One of each length that base64 treats differently. */
const PASSWORDS = ['a?', 'ab>', 'ab:ü']

const name = 'e2eoldlogins'
const dir = defaultLabDir(name)
t.setTimeout(1_200_000)
t.teardown(() => Lab.down({ name, dir }))
const released = await releasedBuild(t, '57b85b2')
const old = { program: join(released, 'swarmd.mjs') }
const lab = await Lab.up({
  ...{ name, dir, managers: 1, workers: 1, swarmd: old, engineArgs: trustRegistry(name) },
  engines: { n2: 'sid' },
  engineConfigs: { n2: CONTAINERD_STORE },
})
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const cluster = await Cluster.form(lab)
const registry = await Registry.start(lab, 'first')

const AUTH = '--with-registry-auth'
const EVERYWHERE = ['-d', '--mode', 'global', '--restart-delay', '1s']
const imageOf = async (service: string): Promise<string> =>
  (await cluster.swarmctl(n1, 'service', 'inspect', '-f', '{{.Spec.TaskTemplate.ContainerSpec.Image}}', service)).trim()

function says(service: string, text: string, hosts: readonly LabHost[] = lab.hosts): Promise<unknown> {
  const saysIt = async (): Promise<boolean> => {
    const lines = (await n1.swarmctl(['service', 'logs', service])).stdout.split('\n')
    return hosts.every((host) => lines.some((line) => line.includes(`@${host.name} `) && line.endsWith(`| ${text}`)))
  }
  return cluster.waitFor(`${service} says "${text}"`, saysIt, WAIT_MS)
}

/** The errors of rejected tasks, one for each node. */
function rejections(service: string): Promise<readonly string[]> {
  const errors = async () => {
    const table = await cluster.swarmctl(n1, 'service', 'ps', '--no-trunc', '--format', '{{.Node}} {{.Error}}', service)
    const found = lab.hosts.flatMap((host) => new RegExp(`^${host.name} "(.+)"$`, 'm').exec(table)?.[1] ?? [])
    return found.length === lab.hosts.length && found
  }
  return cluster.waitFor(`each node rejects a task of ${service}`, errors, WAIT_MS)
}

t.test('a login that a released build has stored works as soon as the node or the leader is upgraded', async (t) => {
  t.setTimeout(600_000)
  const asOldUser = (...args: string[]) =>
    run([process.execPath, join(released, 'swarmctl.mjs'), ...args], {
      env: { ...n1.clientEnv('swarmd'), ...registry.loggedIn() },
    })
  const header = (password: string) => JSON.stringify({ username: 'ann', password, serveraddress: registry.address })
  await registry.changePassword(PASSWORDS.find((password) => Buffer.byteLength(header(password)) % 3 !== 0)!)
  const stored = async (service: string): Promise<void> => {
    const image = await registry.publish(n1, `${service}:1`, service)
    await asOldUser('service', 'create', ...EVERYWHERE, AUTH, '--name', service, image)
    for (const error of await rejections(service)) t.match(error, /^No such image/, 'the released build fails')
  }
  await stored('new-worker')
  await n2.restartSwarmd({})
  await says('new-worker', 'new-worker', [n2])
  await cluster.swarmctl(n1, 'service', 'rm', 'new-worker')
  await n2.restartSwarmd(old)
  await stored('new-leader')
  await n1.restartSwarmd({})
  await says('new-leader', 'new-leader')
  await n2.restartSwarmd({})
  const image = await registry.publish(n1, 'new-leader:2', 'old client')
  await asOldUser('service', 'update', '-d', AUTH, '--image', image, 'new-leader')
  t.match(await imageOf('new-leader'), '@sha256:', 'a released client gets its digest too')
  await says('new-leader', 'old client')
  await cluster.swarmctl(n1, 'service', 'rm', 'new-leader')
})
