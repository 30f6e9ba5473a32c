/**
 * An etcd cluster on a lab's managers, under the conditions of swarmd: the same disk and links, TLS between members, and a
 * unix socket for clients. All other settings are etcd's defaults.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { callApi } from '../../lab/engine-api.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import { inNetns } from '../../lab/network.ts'
import { until } from '../support/bench-cluster.ts'
import type { PlannedRequest } from './load-generator.ts'

const UNPACKED = join(projectRoot, '.build/tools/etcd/usr/bin/etcd')
/** etcd wants a host and a port even for a unix socket, and takes both as the name of a file in its working directory. */
const SOCKET = 'api:0'

const folderOf = (host: LabHost): string => join(host.paths.dir, 'etcd')
const peerUrl = (host: LabHost): string => `https://${host.address}:2380`

export class Etcd {
  readonly #hosts: readonly LabHost[]
  readonly #members: readonly ChildProcess[]
  readonly #ended: Promise<unknown>

  constructor(hosts: readonly LabHost[]) {
    this.#hosts = hosts
    this.#members = hosts.map((host) => startMember(host, hosts))
    this.#ended = Promise.all(this.#members.map((member) => once(member, 'exit')))
  }

  get pids(): readonly number[] {
    return this.#members.flatMap(({ pid }) => pid ?? [])
  }

  leaderSocket(): Promise<string> {
    return until('etcd has a leader', async () => {
      for (const host of this.#hosts) {
        const socket = join(folderOf(host), SOCKET)
        if (/^etcd_server_is_leader 1$/m.test((await callApi(socket, { path: '/metrics' })).body)) return socket
      }
      return undefined
    })
  }

  async close(): Promise<void> {
    for (const member of this.#members) member.kill('SIGKILL')
    await this.#ended
    for (const host of this.#hosts) rmSync(folderOf(host), { recursive: true })
  }
}

/** The call that etcd's own `benchmark put` makes. Key and value must each be shorter than 16 KiB. */
export function putRequest(key: string, value: Buffer): PlannedRequest {
  const field = (number: number, bytes: Buffer): Buffer =>
    Buffer.concat([Buffer.of((number << 3) | 2, 0x80 | (bytes.length & 0x7f), bytes.length >> 7), bytes])
  const body = Buffer.concat([field(1, Buffer.from(key)), field(2, value)]).toString('base64')
  return { method: 'POST', path: '/etcdserverpb.KV/Put', body }
}

function startMember(host: LabHost, all: readonly LabHost[]): ChildProcess {
  mkdirSync(folderOf(host))
  const [command = '', ...args] = [
    ...inNetns(host.plan.netns),
    existsSync(UNPACKED) ? UNPACKED : 'etcd',
    `--name=${host.name}`,
    `--initial-cluster=${all.map((member) => `${member.name}=${peerUrl(member)}`).join()}`,
    `--listen-peer-urls=${peerUrl(host)}`,
    `--initial-advertise-peer-urls=${peerUrl(host)}`,
    '--peer-auto-tls',
    `--listen-client-urls=unix://${SOCKET}`,
    `--advertise-client-urls=unix://${SOCKET}`,
  ]
  // Its own session, as swarmd has: the kernel may share processor time by session.
  return spawn(command, args, { cwd: folderOf(host), detached: true, stdio: 'ignore', env: { PATH: process.env.PATH } })
}
