// Errors for a daemon that cannot be reached or does not speak HTTP.

import { existsSync } from 'node:fs'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { CliError } from '../line/cli-error.ts'
import { DOCKER_SOCKET, SWARMD_SOCKET } from './address.ts'

/** The daemon cannot be reached. The message tells the user what to do. */
export class ConnectionError extends CliError {}

/** The daemon has left a request unanswered for so long that a retry is pointless. */
export class SilenceError extends ConnectionError {}

const ABSENT = new Set(['ENOENT', 'ECONNREFUSED', 'ENOTSOCK', 'EHOSTUNREACH', 'ENOTFOUND', 'ETIMEDOUT'])
const UNTRUSTED = new Set([
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'CERT_SIGNATURE_FAILURE',
])

/** Explains an error of the system, of TLS or of ssh to the user. */
export function connectionError(host: string, error: unknown): ConnectionError {
  return Object.assign(explained(host, error), { cause: error })
}

function explained(host: string, error: unknown): ConnectionError {
  const text = errorMessage(error)
  const code = errorCode(error) ?? ''
  if (host === `unix://${SWARMD_SOCKET}` && process.platform !== 'linux') {
    return new ConnectionError(
      'No cluster is selected, and swarmd runs only on Linux.\nSelect a manager with `-H ssh://USER@HOST`, DOCKER_HOST or --context.',
    )
  }
  if (code === 'EACCES' || code === 'EPERM') {
    return new ConnectionError(
      `permission denied while trying to connect to the daemon socket at ${host}\nRun as root, or as a member of the group that owns the socket (usually "docker").`,
    )
  }
  if (ABSENT.has(code)) return new ConnectionError(unreachableText(host, thisMachine()))
  // The answer is not HTTP. Its text is shown, because it may come from a refused ssh login or a start-up file of the remote shell.
  if (code === 'HPE_INVALID_CONSTANT') {
    return new ConnectionError(`error during connect: ${host} does not speak HTTP, it says: ${answered(error)}`)
  }
  if (/wrong version number|packet length too long|EPROTO/.test(text)) {
    return new ConnectionError(
      `error during connect: ${text}.\n* Are you trying to connect with TLS to a daemon without TLS?`,
    )
  }
  if (UNTRUSTED.has(code)) {
    return new ConnectionError(
      `error during connect: ${text}\nIf the cluster's CA was rotated, you need a new context: "swarmctl context export NAME" on a manager.`,
    )
  }
  if (text.includes('before secure TLS connection')) {
    return new ConnectionError(`error during connect: ${text}\nThe machine at ${host} may be no manager any more.`)
  }
  return new ConnectionError(`error during connect: ${text}`)
}

function answered(error: unknown): string {
  const { rawPacket } = error as { readonly rawPacket?: Buffer }
  return JSON.stringify((rawPacket ?? Buffer.alloc(0)).toString('utf8', 0, 200).trim())
}

export interface Machine {
  /** Whether systemd runs and has a unit for swarmd. */
  readonly hasUnit: boolean
  readonly hasEngine: boolean
}

const UNITS = ['/etc/systemd/system', '/usr/lib/systemd/system', '/lib/systemd/system']

function thisMachine(): Machine {
  const hasUnit = existsSync('/run/systemd/system') && UNITS.some((folder) => existsSync(`${folder}/swarmd.service`))
  return { hasUnit, hasEngine: existsSync(DOCKER_SOCKET) }
}

/** The error text for a daemon that cannot be reached. It tells the user how to start swarmd on this machine. */
export function unreachableText(host: string, { hasUnit, hasEngine }: Machine): string {
  const cannot = `Cannot connect to the daemon at ${host}.`
  if (host === `unix://${DOCKER_SOCKET}` || host.startsWith('npipe://'))
    return `${cannot} Is the Docker Engine running?`
  if (host !== `unix://${SWARMD_SOCKET}`) {
    return `${cannot} Is swarmd running?\nStart swarmd on that machine, or select another daemon with -H or DOCKER_HOST.`
  }
  const start = hasUnit
    ? 'During a boot, it starts after the Docker Engine. Otherwise start it with `sudo systemctl start swarmd`.\nIf it stops again, `journalctl -u swarmd` shows the reason.'
    : 'Start it as root and leave it running: `sudo swarmd`.'
  const engine = hasEngine
    ? `\nNothing was sent to the Docker Engine of this machine. Its own Swarm is another cluster: select it with \`-H unix://${DOCKER_SOCKET}\`.`
    : ''
  return `${cannot} swarmd is not running on this machine.\n${start}${engine}`
}
