// Real servers for a restic repository: S3, SFTP and an append-only REST server. They run outside the lab's hosts, so they outlive them,
// and in a network namespace that has no route to anything else.

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fromConda, fromDebian } from '../../lab/image-sources.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must, type RunResult, run } from '../../lab/run.ts'
import type { RepositoryAccess } from '../../src/api/backups/repository-access.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

/** Where a server runs. A `Lab` is such a place: its client. */
export interface Place {
  readonly clientAddress: string
  clientArgv(argv: readonly string[]): string[]
}

/** The place for a test that has called `enterOwnNetwork`. */
export const OWN_NETWORK: Place = { clientAddress: '127.0.0.1', clientArgv: (argv) => [...argv] }

export const STORE_PASSWORD = 'correct horse battery staple'
const WEED = join(projectRoot, '.build/tools/conda/seaweedfs/bin/weed')
const OPENSSH = join(projectRoot, '.build/tools/openssh')
/** For a test's option `skip`. */
export const WITHOUT_S3 = !existsSync(WEED) && 'SeaweedFS comes from conda-forge: run "scripts/deps.sh --soak"'
/** undefined on a machine without conda-forge */
export const NEW_RESTIC = fromConda('restic')

interface Server {
  readonly argv: readonly string[]
  /** succeeds once the server answers */
  readonly probe: readonly string[]
}

export class BackupStore {
  readonly access: RepositoryAccess
  /** the address and the flags for `swarmctl backup init` and `backup recover` */
  readonly args: readonly string[]
  readonly #place: Place
  readonly #folder: string
  readonly #server: Server
  #running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined

  constructor(place: Place, folder: string, server: Server, access: Omit<RepositoryAccess, 'password'>) {
    this.#place = place
    this.#folder = folder
    this.#server = server
    this.access = { ...access, password: STORE_PASSWORD }
    const variables = Object.entries(access.environment).map(([name, value]) => `${name}=${value}\n`)
    const files = {
      'password-file': `${STORE_PASSWORD}\n`,
      'env-file': variables.join(''),
      'ssh-key': access.sshKey,
      cacert: access.caCertificate,
    }
    const given = Object.entries(files).filter(([, text]) => text)
    for (const [flag, text = ''] of given) writeFileSync(join(folder, flag), text, { mode: 0o600 })
    this.args = [access.address, ...given.flatMap(([flag]) => [`--${flag}`, join(folder, flag)])]
  }

  /** Also starts it again after `kill`, with the same data. */
  async start(): Promise<this> {
    if (this.#running) return this
    const alone = [
      'setpriv',
      '--pdeathsig',
      'KILL',
      'unshare',
      '--pid',
      '--mount',
      '--fork',
      '--kill-child',
      '--mount-proc',
    ]
    const [program = '', ...args] = this.#place.clientArgv([...alone, ...this.#server.argv])
    const log = openSync(join(this.#folder, 'log'), 'a')
    const env = { PATH: process.env.PATH, HOME: this.#folder }
    const child = spawn(program, args, { env, cwd: this.#folder, detached: true, stdio: ['ignore', log, log] })
    this.#running = { child, ended: new Promise((resolve) => child.once('close', resolve)) }
    const probe = this.#place.clientArgv(this.#server.probe)
    await waitFor(`the store in ${this.#folder} answers`, async () => `${await must(probe)}.`, 180_000)
    return this
  }

  /** Call this at the end of a test too. */
  async kill(): Promise<void> {
    this.#signal('SIGKILL')
    await this.#running?.ended
    this.#running = undefined
  }

  /** The server still gets connections, but answers nothing. */
  freeze(): void {
    this.#signal('SIGSTOP')
  }

  thaw(): void {
    this.#signal('SIGCONT')
  }

  /** Runs plain restic with the user's password. */
  restic(...args: readonly string[]): Promise<RunResult> {
    const { address, password, environment, caCertificate, sshKey } = this.access
    const at = (name: string): string => join(this.#folder, name)
    const ssh = `ssh -F none -i ${at('ssh-key')} -o UserKnownHostsFile=${at('known')} -o StrictHostKeyChecking=accept-new`
    const flags = [
      ...(caCertificate ? ['--cacert', at('cacert')] : []),
      ...(sshKey ? ['-o', `sftp.command=${ssh} -p ${SFTP_PORT} root@${this.#place.clientAddress} -s sftp`] : []),
    ]
    const env = { PATH: process.env.PATH, ...environment, RESTIC_REPOSITORY: address, RESTIC_PASSWORD: password }
    return run(this.#place.clientArgv(['restic', '--no-cache', ...flags, ...args]), { env })
  }

  #signal(name: NodeJS.Signals): void {
    const { pid, exitCode, signalCode } = this.#running?.child ?? {}
    if (pid && exitCode === null && signalCode === null) process.kill(-pid, name)
  }
}

const CURL = ['curl', '--silent', '--show-error', '--noproxy', '*', '--max-time', '20']
const S3_KEYS = { AWS_ACCESS_KEY_ID: 'lab-access', AWS_SECRET_ACCESS_KEY: 'lab-secret-key' }
const SFTP_PORT = 2022

/** SeaweedFS behind HTTPS with a private CA. Each `folder` must be new, and a place can have one server of each kind. */
export async function startS3Store(place: Place, folder: string): Promise<BackupStore> {
  const host = place.clientAddress
  const at = (name: string): string => join(folder, name)
  mkdirSync(at('data'), { recursive: true })
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', at('tls.key')]
  await must([
    'openssl',
    'req',
    '-x509',
    ...key,
    '-subj',
    '/CN=s3',
    '-addext',
    `subjectAltName=IP:${host}`,
    '-out',
    at('tls.pem'),
  ])
  const credentials = [{ accessKey: S3_KEYS.AWS_ACCESS_KEY_ID, secretKey: S3_KEYS.AWS_SECRET_ACCESS_KEY }]
  const actions = ['Admin', 'Read', 'Write', 'List']
  writeFileSync(at('s3.json'), JSON.stringify({ identities: [{ name: 'lab', credentials, actions }] }))
  // SeaweedFS's parts talk through sockets with fixed names in /tmp, so two servers would mix their data. The folder may lie in /tmp too.
  const ownTmp = `cd "$0"; exec 3<"$1"; shift; mount -t tmpfs tmpfs /tmp
    mkdir -p "$0"; mount --no-canonicalize --bind . "$0"; exec /proc/self/fd/3 "$@"`
  const argv = [
    ...['sh', '-ec', ownTmp, folder],
    ...[WEED, 'server', `-dir=${at('data')}`, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'],
    ...['-master.peers=none', '-master.volumeSizeLimitMB=1024', '-volume.max=32', '-volume.minFreeSpace=0'],
    ...['-s3', `-s3.ip.bind=${host}`, `-s3.config=${at('s3.json')}`, '-s3.port.iceberg=0'],
    ...[`-s3.cert.file=${at('tls.pem')}`, `-s3.key.file=${at('tls.key')}`],
  ]
  // The S3 port answers before a volume server can take data.
  const write = `${CURL.join(' ')} --fail --data-binary x -X PUT http://127.0.0.1:8888/ready`
  const probe = ['sh', '-fc', `${CURL.join(' ')} --cacert ${at('tls.pem')} https://${host}:8333/ && ${write}`]
  const caCertificate = readFileSync(at('tls.pem'), 'utf8')
  const access = { address: `s3:https://${host}:8333/shop`, environment: S3_KEYS, caCertificate }
  return new BackupStore(place, folder, { argv, probe }, access).start()
}

/** sshd with a key of its own. The repository is in `folder`/data. */
export async function startSftpStore(place: Place, folder: string): Promise<BackupStore> {
  const host = place.clientAddress
  const at = (name: string): string => join(folder, name)
  mkdirSync(at('data'), { recursive: true })
  for (const key of ['host-key', 'user-key']) await must(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', at(key)])
  const root = existsSync(join(OPENSSH, 'usr/sbin/sshd')) ? OPENSSH : ''
  const parts = Object.entries({ SshdSessionPath: 'sshd-session', SshdAuthPath: 'sshd-auth' })
    .map(([option, name]) => [option, `${root}/usr/lib/openssh/${name}`] as const)
    .filter(([, path]) => existsSync(path))
  const config = [
    ...[`ListenAddress ${host}:${SFTP_PORT}`, `HostKey ${at('host-key')}`, `AuthorizedKeysFile ${at('user-key.pub')}`],
    ...['StrictModes no', 'UsePAM no', 'UseDNS no', 'PidFile none', 'PasswordAuthentication no'],
    ...['Subsystem sftp internal-sftp', 'ForceCommand internal-sftp', ...parts.map((part) => part.join(' '))],
  ]
  writeFileSync(at('sshd_config'), `${config.join('\n')}\n`)
  writeFileSync(at('passwd'), `root:*:0:0::${folder}:/bin/sh\nsshd:*:999:65534::/run/sshd:/usr/sbin/nologin\n`)
  const script = `mount -t tmpfs tmpfs /run; mkdir /run/sshd; mount --bind ${at('passwd')} /etc/passwd
    export LD_LIBRARY_PATH=${root}/lib/$(uname -m)-linux-gnu:${root}/usr/lib/$(uname -m)-linux-gnu
    exec ${root}/usr/sbin/sshd -D -e -f ${at('sshd_config')}`
  const server = { argv: ['sh', '-ec', script], probe: ['bash', '-c', `exec 3<>/dev/tcp/${host}/${SFTP_PORT}`] }
  const sshKey = readFileSync(at('user-key'), 'utf8')
  const access = { address: `sftp://root@${host}:${SFTP_PORT}/${at('data')}`, environment: {}, sshKey }
  return new BackupStore(place, folder, server, access).start()
}

/** rclone's REST server, which deletes nothing but locks. The repository is in `folder`/data. */
export function startAppendOnlyStore(place: Place, folder: string): Promise<BackupStore> {
  const address = `${place.clientAddress}:8000`
  mkdirSync(join(folder, 'data'), { recursive: true })
  const environment = { RESTIC_REST_USERNAME: 'lab', RESTIC_REST_PASSWORD: 'lab-rest-password' }
  const rclone = fromDebian('rclone')
  if (!rclone) throw new Error('there is no rclone: run "scripts/deps.sh --soak"')
  const login = ['--user', environment.RESTIC_REST_USERNAME, '--pass', environment.RESTIC_REST_PASSWORD]
  const argv = [rclone, 'serve', 'restic', '--append-only', '--addr', address, ...login, join(folder, 'data')]
  const server = { argv, probe: [...CURL, `http://${address}/`] }
  const access = { address: `rest:http://${Object.values(environment).join(':')}@${address}/`, environment: {} }
  return new BackupStore(place, folder, server, access).start()
}
