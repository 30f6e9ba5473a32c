// Gives restic the access to a repository so that no secret stands in a command line or in a file with a name.

import { type FileHandle, mkdir, open, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { backendOf, type RepositoryAccess, type SftpLogin, sftpLogin } from '../../api/backups/repository-access.ts'
import type { Random } from '../../lib/random.ts'

export interface ResticAccess {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** the folder for restic's cache; undefined: no cache */
  readonly cache?: string
  /** the options with which ssh logs in to an SFTP store; none for other stores */
  readonly sshOptions: readonly string[]
  /** Returns a path under which restic can read the text. */
  file(text: string): Promise<string>
  /** The known_hosts lines that ssh uses, or has written; undefined without an ssh key. */
  sshHostKeys(): Promise<string | undefined>
  /** What ssh has complained about. restic often ends before it has passed that on. */
  sshLog(): Promise<readonly string[]>
}

const MAX_LOG_LINES = 20
const SSH_OPTIONS = [
  'BatchMode=yes',
  'ConnectTimeout=15',
  'ServerAliveInterval=15',
  'ServerAliveCountMax=8',
  'LogLevel=ERROR',
]
const PINNING = [
  'IdentitiesOnly=yes',
  'GlobalKnownHostsFile=/dev/null',
  'CheckHostIP=no',
  'UpdateHostKeys=no',
  'ControlPath=none',
]

/** @param runDirectory a folder in memory */
export async function withAccess<T>(
  access: RepositoryAccess,
  { runDirectory, random }: { readonly runDirectory: string; readonly random: Random },
  work: (given: ResticAccess) => Promise<T>,
): Promise<T> {
  const handles: FileHandle[] = []
  // The file loses its name before it gets its content, so not even a crash leaves it behind. ssh closes inherited descriptors, and so
  // has to open swarmd's own.
  const file = async (text: string): Promise<string> => {
    await mkdir(runDirectory, { recursive: true, mode: 0o700 })
    const path = join(runDirectory, random.id())
    const handle = await open(path, 'wx', 0o600)
    handles.push(handle)
    await rm(path)
    await handle.writeFile(text)
    return `/proc/${process.pid}/fd/${handle.fd}`
  }
  try {
    const { caCertificate, sshKey, sshHostKeys = '' } = access
    const keys = sshKey === undefined ? undefined : { own: await file(sshKey), hosts: await file(sshHostKeys) }
    const login = sftpLogin(access.address)
    const log = login ? await file('') : ''
    const sshOptions = login ? sshOptionsOf(access, login, keys) : []
    const sftp = login ? ['--option', `sftp.command=ssh -E ${log} ${sshOptions.join(' ')} ${login.host} -s sftp`] : []
    const args = [...(caCertificate ? ['--cacert', await file(caCertificate)] : []), ...sftp]
    const env = { ...access.environment, RESTIC_REPOSITORY: addressWithLogin(access), RESTIC_PASSWORD: access.password }
    const sshLog = async (): Promise<readonly string[]> =>
      log ? (await readFile(log, 'utf8')).split('\n').slice(-MAX_LOG_LINES) : []
    return await work({
      args,
      env,
      sshOptions,
      file,
      sshLog,
      sshHostKeys: async () => keys && readFile(keys.hosts, 'utf8'),
    })
  } finally {
    for (const handle of handles) await handle.close()
  }
}

function sshOptionsOf(
  { sshHostKeys }: RepositoryAccess,
  login: SftpLogin,
  keys: { readonly own: string; readonly hosts: string } | undefined,
): readonly string[] {
  const checking = `StrictHostKeyChecking=${sshHostKeys ? 'yes' : 'accept-new'}`
  const options = [
    ...SSH_OPTIONS,
    ...(keys ? [...PINNING, `IdentityFile=${keys.own}`, `UserKnownHostsFile=${keys.hosts}`, checking] : []),
    ...(login.user ? [`User=${login.user}`] : []),
    ...(login.port ? [`Port=${login.port}`] : []),
  ]
  return options.flatMap((option) => ['-o', option])
}

/** restic 0.14 takes the login of a REST server only from the address. */
function addressWithLogin({ address, environment }: RepositoryAccess): string {
  const { RESTIC_REST_USERNAME: user, RESTIC_REST_PASSWORD: password = '' } = environment
  if (backendOf(address) !== 'rest' || user === undefined) return address
  const url = new URL(address.slice('rest:'.length))
  url.username ||= encodeURIComponent(user)
  url.password ||= encodeURIComponent(password)
  return `rest:${url.href}`
}
