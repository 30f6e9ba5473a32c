// Sends commands to a running HAProxy, through the sockets of its master and of its newest worker.

import { connect } from 'node:net'
import { join } from 'node:path'
import { addAbortSignal } from 'node:stream'
import { CodedError } from '../../lib/errors.ts'
import { type ProxyFolders, TABLE_FOLDER } from '../proxy/proxy-program.ts'
import { SOCKET_TIMEOUT_MS, withSocket } from '../proxy/proxy-sockets.ts'
import type { CertificateEntry } from './certificates.ts'
import { ADMIN_SOCKET, CERTIFICATE_LIST, PROGRAM_FOLDER, VERSION_MAP } from './config-words.ts'

export const MASTER_SOCKET = 'master.sock'
export const PLACEHOLDER_FILE = 'placeholder.pem'

const LIST = `${PROGRAM_FOLDER}/${CERTIFICATE_LIST}`
/** The list of 100,000 certificates has less. */
const MAX_ANSWER = 32 * 2 ** 20
const MAX_ERROR = 300

export function certificatePath(id: string): string {
  return `certificates/${id}.pem`
}

export function listText(entries: readonly CertificateEntry[]): string {
  return [`${TABLE_FOLDER}/${PLACEHOLDER_FILE} placeholder.invalid`, ...entries.map(listLine), ''].join('\n')
}

function listLine({ id, names }: CertificateEntry): string {
  return `${PROGRAM_FOLDER}/${certificatePath(id)} ${names.join(' ')}`
}

export class HaproxyCommands {
  readonly #sockets: string

  constructor({ sockets }: ProxyFolders) {
    this.#sockets = sockets
  }

  /** @throws {CodedError} PROXY_REFUSED with HAProxy's reason; the old process then serves on */
  async reload(signal: AbortSignal): Promise<void> {
    const answer = await this.#ask(MASTER_SOCKET, 'reload', signal)
    if (answer.startsWith('Success=1')) return
    if (!answer.startsWith('Success=0')) throw new Error('HAProxy has not finished its reload')
    throw new CodedError('PROXY_REFUSED', (/^\[ALERT\].*/m.exec(answer)?.[0] ?? answer).slice(0, MAX_ERROR))
  }

  /** Ends all shortcuts, which rest on the table as it was. */
  async setTableVersion(version: number, signal: AbortSignal): Promise<void> {
    const map = `${PROGRAM_FOLDER}/${VERSION_MAP}`
    const answer = await this.#ask(ADMIN_SOCKET, `set map ${map} table ${version}; show map ${map}`, signal)
    if (!answer.endsWith(` table ${version}`))
      throw new Error(`HAProxy has not taken the new table: ${answer.slice(0, MAX_ERROR)}`)
  }

  async version(signal: AbortSignal): Promise<string> {
    return (
      /^\d{1,3}\.\d{1,3}(?:\.\d{1,3})?/.exec(await this.#ask(ADMIN_SOCKET, 'show version', signal))?.[0] ?? 'unknown'
    )
  }

  /** The ids of the entries that HAProxy serves. */
  async certificates(signal: AbortSignal): Promise<ReadonlySet<string>> {
    const answer = await this.#ask(ADMIN_SOCKET, `show ssl crt-list ${LIST}`, signal)
    return new Set(answer.match(/(?<=\/certificates\/)\w+(?=\.pem)/g))
  }

  /** @returns why HAProxy refuses the entry; undefined if it serves it */
  async addCertificate(entry: CertificateEntry, signal: AbortSignal): Promise<string | undefined> {
    const path = `${PROGRAM_FOLDER}/${certificatePath(entry.id)}`
    const stored = await this.#ask(ADMIN_SOCKET, `new ssl cert ${path}; set ssl cert ${path} <<\n${entry.pem}`, signal)
    const listed = await this.#ask(
      ADMIN_SOCKET,
      `commit ssl cert ${path}; add ssl crt-list ${LIST} <<\n${listLine(entry)}\n`,
      signal,
    )
    if (listed.endsWith('Success!')) return undefined
    await this.#ask(ADMIN_SOCKET, `abort ssl cert ${path}; del ssl cert ${path}`, signal)
    return `${stored} ${listed}`.replaceAll(path, 'it').replace(/\s+/g, ' ').slice(-MAX_ERROR)
  }

  async removeCertificate(id: string, signal: AbortSignal): Promise<void> {
    const path = `${PROGRAM_FOLDER}/${certificatePath(id)}`
    await this.#ask(ADMIN_SOCKET, `del ssl crt-list ${LIST} ${path}; del ssl cert ${path}`, signal)
  }

  #ask(socket: string, command: string, signal: AbortSignal): Promise<string> {
    return withSocket(join(this.#sockets, socket), async (path) => {
      const connection = connect({ path, timeout: SOCKET_TIMEOUT_MS })
      addAbortSignal(signal, connection)
      connection.on('timeout', () => connection.destroy(new Error('the proxy does not answer')))
      connection.end(`${command}\n`)
      let answer = ''
      for await (const chunk of connection.setEncoding('utf8')) {
        answer += chunk as string
        if (answer.length > MAX_ANSWER) throw new Error('the answer of the proxy is too long')
      }
      if (answer === '') throw new Error('the proxy has closed its socket')
      return answer.trim()
    })
  }
}
