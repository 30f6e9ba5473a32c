// Starts swarmd-net: through systemd where its unit is installed, otherwise directly. It is a separate process that continues while swarmd
// is stopped. Before the start, checks that this machine has everything that overlay networks need.

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { access, constants, mkdir, open, readFile, stat, truncate } from 'node:fs/promises'
import { delimiter, join, resolve as resolvePath } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CodedError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { nodeProgram } from '../lib/process/node-program.ts'
import { hostCommand, problemOf } from '../overlay/kernel/commands.ts'

export interface NetProcessOptions {
  readonly stateDirectory: string
  readonly runDirectory: string
  readonly log: Log
}

const TOOLS = ['ip', 'bridge', 'nft', 'nsenter', 'conntrack', 'ss'] as const
const PACKAGES: Readonly<Record<(typeof TOOLS)[number], string>> = {
  ip: 'iproute2',
  bridge: 'iproute2',
  ss: 'iproute2',
  nft: 'nftables',
  nsenter: 'util-linux',
  conntrack: 'conntrack',
}
const SYSTEM_FOLDERS = ['/usr/local/sbin', '/usr/sbin', '/sbin']
const LOG_BYTES_MAX = 16 * 1024 * 1024

const UNIT = 'swarmd-net.service'
const UNIT_FOLDERS = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].map((root) => `${root}/systemd/system`)
/** The run directory of the systemd unit. A swarmd with another `--exec-root` is a second node on the machine, with its own swarmd-net. */
const UNIT_RUN_DIRECTORY = '/run/swarmd/net'
/** The exit status of systemctl if the start would cancel another job: a stop of the unit, or the machine's shutdown. */
const JOB_CONFLICT = 4

/** Path of the program swarmd-net from the same build as this swarmd. */
export function netProgram(): string {
  const bundled = fileURLToPath(new URL('./swarmd-net.mjs', import.meta.url))
  return existsSync(bundled) ? bundled : fileURLToPath(new URL('../overlay/main.js', import.meta.url))
}

/**
 * Returns a function that starts swarmd-net, unless the one that it started last still runs. On a slow machine that one may not answer yet,
 * and each further one would slow it down. The function throws the CodedError DATA_PLANE_UNAVAILABLE.
 */
export function netStarter(options: NetProcessOptions): () => Promise<void> {
  let last: ChildProcess | undefined
  return async () => {
    const path = searchPath()
    const lacking = await missingRequirement(path)
    if (lacking) throw new CodedError('DATA_PLANE_UNAVAILABLE', `overlay networks do not work on this node: ${lacking}`)
    if (hasUnit(options.runDirectory)) return startUnit()
    await mkdir(options.runDirectory, { recursive: true, mode: 0o711 })
    const logPath = join(options.runDirectory, 'swarmd-net.log')
    if (((await stat(logPath).catch(() => undefined))?.size ?? 0) > LOG_BYTES_MAX) await truncate(logPath)
    const logFile = await open(logPath, 'a', 0o600)
    try {
      if (last?.exitCode === null && last.signalCode === null) return
      const child = spawn(
        nodeProgram(),
        [netProgram(), 'start', `--state-dir=${options.stateDirectory}`, `--run-dir=${options.runDirectory}`],
        { detached: true, cwd: '/', stdio: ['ignore', logFile.fd, logFile.fd], env: { ...process.env, PATH: path } },
      )
      last = child
      child.on('error', (error) => options.log.error({ reason: error.message }, 'could not start swarmd-net'))
      child.on('exit', (code, signal) => options.log.warn({ code, signal, log: logPath }, 'swarmd-net exited'))
      child.unref()
      options.log.info({ pid: child.pid, log: logPath }, 'swarmd-net started')
    } finally {
      await logFile.close()
    }
  }
}

/** Whether systemd runs (checked as in sd_booted(3)) and has a unit for this swarmd-net. A masked unit counts too. */
function hasUnit(runDirectory: string): boolean {
  return (
    resolvePath(runDirectory) === UNIT_RUN_DIRECTORY &&
    existsSync('/run/systemd/system') &&
    UNIT_FOLDERS.some((folder) => existsSync(join(folder, UNIT)))
  )
}

async function startUnit(): Promise<void> {
  const result = await hostCommand('')(['systemctl', 'start', '--no-block', '--job-mode=fail', UNIT])
  if (result.status === 0 || result.status === JOB_CONFLICT) return
  throw new CodedError('DATA_PLANE_UNAVAILABLE', `overlay networks do not work on this node: ${problemOf(result)}`)
}

/** Removes what a stopped swarmd-net has left on this machine: namespace, links, rules, state and log. Errors are only logged. */
export async function removeNetProcess({ stateDirectory, runDirectory, log }: NetProcessOptions): Promise<void> {
  const child = spawn(
    nodeProgram(),
    [netProgram(), 'remove', `--state-dir=${stateDirectory}`, `--run-dir=${runDirectory}`],
    { cwd: '/', stdio: 'ignore', env: { ...process.env, PATH: searchPath() } },
  )
  const code = await new Promise<number | null>((resolve) => {
    child.once('error', () => resolve(null))
    child.once('exit', resolve)
  })
  if (code !== 0) log.warn({ code }, 'could not remove the networks and files of swarmd-net: run "swarmd-net remove"')
}

/** Adds the sbin folders to PATH, because they may be missing in a `su` shell or under systemd. */
function searchPath(): string {
  const given = (process.env.PATH ?? '/usr/bin:/bin').split(delimiter)
  return [...given, ...SYSTEM_FOLDERS.filter((folder) => !given.includes(folder))].join(delimiter)
}

async function missingRequirement(path: string): Promise<string | undefined> {
  if (process.getuid?.() !== 0) return 'swarmd does not run as root'
  const missing = await missingCapability()
  if (missing) return `swarmd runs without the capability ${missing}`
  const folders = path.split(delimiter)
  for (const tool of TOOLS) {
    const found = await Promise.all(folders.map((folder) => isProgram(join(folder, tool))))
    if (!found.includes(true)) return `the program ${tool} is not installed (package ${PACKAGES[tool]})`
  }
  if (!existsSync('/proc/sys/net/netfilter') && !existsSync('/sys/module/nf_tables')) {
    return 'the kernel has no netfilter'
  }
  return undefined
}

/** The necessary capabilities, with their numbers from linux/capability.h. */
const CAPABILITIES = [
  ['CAP_NET_ADMIN', 12n],
  ['CAP_SYS_ADMIN', 21n],
] as const

/** Returns the first capability that this process lacks. A root user in a container may lack some. */
async function missingCapability(): Promise<string | undefined> {
  const status = await readFile('/proc/self/status', 'utf8').catch(() => '')
  const effective = /^CapEff:\s*([0-9a-f]+)$/m.exec(status)?.[1]
  if (!effective) return undefined
  return CAPABILITIES.find(([, bit]) => ((BigInt(`0x${effective}`) >> bit) & 1n) === 0n)?.[0]
}

function isProgram(path: string): Promise<boolean> {
  return access(path, constants.X_OK).then(
    () => true,
    () => false,
  )
}
