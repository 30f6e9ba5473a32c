// Reads settings of the Docker Engine that its API does not show, from its command line and its daemon.json.

import { readdir, readFile, readlink } from 'node:fs/promises'
import { isIP } from 'node:net'
import { resolve } from 'node:path'
import { tryJson } from '../lib/encoding/try-json.ts'

const DEFAULT_CONFIG = '/etc/docker/daemon.json'
const DEFAULT_DATA_ROOT = '/var/lib/docker'
/** The values that Go's strconv.ParseBool reads as false. */
const FALSE = /^(0|f|false)$/i

/**
 * Returns the name servers that the engine is configured with (`--dns`); empty if it has none. Never throws.
 * @param dataRoot the engine's DockerRootDir, which distinguishes it from other engines on this machine
 */
export async function engineNameServers(dataRoot: string): Promise<readonly string[]> {
  const engines = await runningEngines()
  const own = engines.find((engine) => `${dataRoot}/`.startsWith(`${engine.dataRoot}/`)) ?? engines[0]
  return (own ?? engineSettings([], await text(DEFAULT_CONFIG))).nameServers
}

/** The engines in this process's network namespace. Never throws. */
export async function runningEngines(): Promise<readonly EngineSettings[]> {
  return Promise.all((await enginePids()).map(settingsOfProcess))
}

export interface EngineSettings {
  readonly dataRoot: string
  readonly nameServers: readonly string[]
  /** The setting `iptables`: whether the engine writes firewall rules. */
  readonly hasFirewall: boolean
  /** The setting `ip-masq`: whether the engine masquerades the outgoing traffic of containers. */
  readonly masquerades: boolean
}

/** @param config content of the engine's daemon.json */
export function engineSettings(argv: readonly string[], config: string): EngineSettings {
  const file: Readonly<Record<string, unknown>> = { ...(tryJson(config.replace(/^\uFEFF/, '')) as object | undefined) }
  const { dns, 'data-root': root } = file
  const isOn = (name: string): boolean => file[name] !== false && !FALSE.test(flagValues(argv, name).at(-1) ?? '')
  const servers = [...flagValues(argv, 'dns').flatMap((list) => list.split(',')), ...(Array.isArray(dns) ? dns : [])]
  return {
    dataRoot: flagValues(argv, 'data-root').at(-1) ?? (typeof root === 'string' ? root : DEFAULT_DATA_ROOT),
    nameServers: servers.filter((server): server is string => typeof server === 'string' && isIP(server) !== 0),
    hasFirewall: isOn('iptables'),
    masquerades: isOn('ip-masq'),
  }
}

/** The process ids of the running engines. Engines in containers are left out: they have another network namespace. */
async function enginePids(): Promise<readonly string[]> {
  const namespaceOf = (pid: string) => readlink(`/proc/${pid}/ns/net`).catch(() => '')
  const own = await namespaceOf('self')
  const pids: string[] = []
  for (const pid of await readdir('/proc').catch(() => [])) {
    const isEngine = /^\d+$/.test(pid) && (await text(`/proc/${pid}/comm`)) === 'dockerd\n'
    if (isEngine && (await namespaceOf(pid)) === own) pids.push(pid)
  }
  return pids
}

async function settingsOfProcess(pid: string): Promise<EngineSettings> {
  const argv = (await text(`/proc/${pid}/cmdline`)).split('\0')
  const file = flagValues(argv, 'config-file').at(-1) ?? DEFAULT_CONFIG
  return engineSettings(argv, await text(resolve(`/proc/${pid}/cwd`, file)))
}

function flagValues(argv: readonly string[], name: string): readonly string[] {
  return argv.flatMap((word, at) => {
    if (word === `--${name}`) return argv[at + 1] ?? []
    return word.startsWith(`--${name}=`) ? word.slice(name.length + 3) : []
  })
}

function text(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '')
}
