// Changes files and runs commands in the container of a task, on any node.

import { addAbortSignal } from 'node:stream'
import { LIMITS } from '../../../../api/limits.ts'
import { readTar } from '../../../../lib/encoding/read-tar.ts'
import { encodeName, isUtf8Name } from '../../../../lib/files/byte-names.ts'
import { readStreamStart } from '../../../../lib/files/read-file.ts'
import type { WatchExec } from '../../../compose/load-watch.ts'
import { type ApiClient, type ExecState, orUndefined } from '../../../docker/client.ts'
import { CLUSTER_VIEW } from '../../../docker/cluster-view.ts'
import type { RequestOptions } from '../../../docker/daemon-link.ts'
import { CliError } from '../../../line/cli-error.ts'
import { frames } from '../../../output/frames.ts'
import { archiveOf, type Owner, type SyncBatch } from './sync-batch.ts'

export interface ContainerAccess {
  readonly client: ApiClient
  /** Whether the user is an admin. Only admins may upload an archive to an engine; for other users, `tar` runs in the container. */
  readonly isAdmin: boolean
  readonly signal: AbortSignal
}

const ROOT: Owner = { uid: 0, gid: 0 }
const NOT_RUNNABLE = new Set([126, 127])
/** Maximum number of paths in one command. It keeps the command line far below the kernel's size limit, even with the longest paths. */
const PATHS_AT_ONCE = 100
const KEPT_OUTPUT_CHARACTERS = 500

export class TaskContainer {
  readonly #access: ContainerAccess
  readonly #path: string
  readonly #request: RequestOptions
  #owner: Owner | undefined

  constructor(access: ContainerAccess, id: string) {
    this.#access = access
    this.#path = `/containers/${id}`
    this.#request = { headers: CLUSTER_VIEW, signal: access.signal }
  }

  /**
   * Writes the batch's files into the container, owned by the container's user.
   * @throws {CliError}
   */
  async write(batch: SyncBatch): Promise<void> {
    const { client, isAdmin } = this.#access
    if (batch.written.length === 0) return
    if (!isAdmin) {
      const problem = await this.#tool(['tar', '-x', '-f', '-', '-C', '/'], archiveOf(batch, ROOT))
      if (problem !== undefined) throw new CliError(`${problem} (only an admin's sync works without tar)`)
      return
    }
    this.#owner ??= await this.#findOwner()
    const body = archiveOf(batch, this.#owner)
    await client.text('PUT', `${this.#path}/archive`, { ...this.#request, query: { path: '/' }, body, lasts: 'long' })
  }

  /**
   * Deletes the paths in the container.
   * @returns the error text if `rm` fails, otherwise undefined
   * @throws {CliError} if the container cannot be reached
   */
  async delete(paths: readonly string[]): Promise<string | undefined> {
    for (let at = 0; at < paths.length; at += PATHS_AT_ONCE) {
      const problem = await this.#tool(removal(paths.slice(at, at + PATHS_AT_ONCE)))
      if (problem !== undefined) return problem
    }
    return undefined
  }

  /**
   * @returns the exit code
   * @throws {CliError}
   */
  async run(exec: WatchExec, onOutput: (bytes: Buffer) => void, input?: Buffer): Promise<number> {
    const { client, signal } = this.#access
    const body = { ...exec, AttachStdin: input !== undefined, AttachStdout: true, AttachStderr: true }
    const { Id } = await client.json<{ Id: string }>('POST', `${this.#path}/exec`, { ...this.#request, body })
    const start = { ...this.#request, body: { Detach: false, Tty: false }, lasts: 'endless' } as const
    const connection = addAbortSignal(signal, await client.hijack('POST', `/exec/${Id}/start`, start))
    try {
      connection.end(input)
      for await (const { line } of frames(connection)) onOutput(line)
    } catch {
      // A command that ends before it has read its input breaks the connection. The exit code shows whether it failed.
    } finally {
      connection.on('error', () => {}).destroy()
    }
    const { ExitCode, Running } = await client.json<ExecState>('GET', `/exec/${Id}/json`, this.#request)
    if (Running || ExitCode === null) throw new CliError(`the connection was lost while ${exec.Cmd[0] ?? ''} ran`)
    return ExitCode
  }

  /**
   * Runs a command as the container's user and, if that fails, as root, who owns most files of an image.
   * @returns the error text if both attempts fail
   */
  async #tool(Cmd: readonly string[], input?: Buffer): Promise<string | undefined> {
    let output = ''
    const keep = (bytes: Buffer): void => {
      output = (output + bytes.toString()).slice(0, KEPT_OUTPUT_CHARACTERS)
    }
    const code = await this.run({ Cmd }, keep, input)
    if (NOT_RUNNABLE.has(code)) return `the image has no ${Cmd[0] ?? ''}`
    if (code === 0 || (await this.run({ Cmd, User: '0' }, () => {}, input)) === 0) return undefined
    return output.trim().split('\n')[0] || `${Cmd[0] ?? ''} exited with ${code}`
  }

  async #findOwner(): Promise<Owner> {
    const { client } = this.#access
    const { Config } = await client.json<{ Config: { User?: string } }>('GET', `${this.#path}/json`, this.#request)
    return await containerOwner(Config.User ?? '', async (path) => {
      const body = await orUndefined(
        client.stream('GET', `${this.#path}/archive`, { ...this.#request, query: { path } }),
      )
      const entries = body ? await readTar(await readStreamStart(body, LIMITS.textFileBytes)).catch(() => []) : []
      return entries[0]?.data.toString() ?? ''
    })
  }
}

/**
 * Finds the uid and gid of a container's user. The engine's own option for this, `copyUIDGID`, fails for `1000:1000` in many versions.
 * @param read gives the text of a file in the container; '' if there is none
 */
export async function containerOwner(user: string, read: (path: string) => Promise<string>): Promise<Owner> {
  if (user === '') return { uid: 0, gid: 0 }
  const [name = '', group = ''] = user.split(':')
  const rowOf = async (path: string, key: string): Promise<readonly string[] | undefined> => {
    const rows = (await read(path)).split('\n').map((line) => line.split(':'))
    return rows.find((row) => row[isId(key) ? 2 : 0] === key)
  }
  const account = isId(name) && group !== '' ? undefined : await rowOf('/etc/passwd', name)
  const gid = group === '' ? account?.[3] : isId(group) ? group : (await rowOf('/etc/group', group))?.[2]
  return { uid: Number(isId(name) ? name : account?.[2]) || 0, gid: Number(gid) || 0 }
}

/** The engine takes a command in JSON, which has only UTF-8. So a shell spells other names from escapes; the slash guards a final newline. */
export function removal(paths: readonly string[]): readonly string[] {
  if (paths.every(isUtf8Name)) return ['rm', '-rf', ...paths]
  const escaped = (path: string): string =>
    encodeName(path)
      .toString('latin1')
      .replace(/[^\w./-]/g, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, '0')}`)
  const script = `for one; do path=$(printf "$one/") && rm -rf "\${path%/}" || exit; done`
  return ['sh', '-c', script, 'sh', ...paths.map(escaped)]
}

function isId(text: string): boolean {
  return /^\d+$/.test(text)
}
