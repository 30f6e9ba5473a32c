// A real registry with a password (Debian's docker-registry), on the client of a lab. It ends with the lab.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { findServer } from '../../../lab/image-sources.ts'
import type { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { clientAddress } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'

const PORT = 5000
const USER = 'ann'
/** bcrypt at its lowest cost, because the registry checks the password at each request */
const SALT = `$2b$04$${'.'.repeat(22)}`

/** The flags that let the engines of the lab with this name use the registry without TLS. */
export function trustRegistry(labName: string): readonly string[] {
  return [`--insecure-registry=${clientAddress(labName)}:${PORT}`]
}

export class Registry {
  readonly address: string
  readonly #folder: string
  readonly #lab: Lab
  #server: ChildProcess | undefined

  private constructor(lab: Lab) {
    this.address = `${lab.clientAddress}:${PORT}`
    this.#lab = lab
    this.#folder = join(lab.dir, 'docker-config/registry')
  }

  static async start(lab: Lab, password: string): Promise<Registry> {
    const registry = new Registry(lab)
    const folder = registry.#folder
    mkdirSync(folder, { recursive: true })
    await registry.changePassword(password)
    const config = {
      version: 0.1,
      log: { accesslog: { disabled: true } },
      storage: { filesystem: { rootdirectory: join(folder, 'data') } },
      http: { addr: registry.address },
      auth: { htpasswd: { realm: 'lab', path: join(folder, 'htpasswd') } },
    }
    writeFileSync(join(folder, 'config.yml'), JSON.stringify(config))
    await registry.serve()
    return registry
  }

  /** Starts the server, again after `stop`. */
  async serve(): Promise<void> {
    const command = [findServer('docker-registry'), 'serve', join(this.#folder, 'config.yml')]
    const [program = '', ...args] = this.#lab.clientArgv(command)
    this.#server = spawn(program, args, { stdio: 'ignore' })
    this.#server.unref()
    const retry = ['--retry', '8', '--retry-connrefused']
    await must(this.#lab.clientArgv(['curl', '-sS', '--noproxy', '*', ...retry, `http://${this.address}/`]))
  }

  /** Connections are refused from now on. */
  async stop(): Promise<void> {
    const server = this.#server
    this.#server = undefined
    server?.ref()
    if (server?.kill('SIGKILL')) await once(server, 'exit')
  }

  /** Connections are accepted from now on, and get no answer, until `stop`. */
  hang(): void {
    this.#server!.kill('SIGSTOP')
  }

  /** Earlier logins stop working. */
  async changePassword(password: string): Promise<void> {
    const hash = await must(['perl', '-e', 'print crypt($ARGV[0], $ARGV[1])', password, SALT])
    const file = join(this.#folder, 'htpasswd')
    writeFileSync(`${file}.new`, `${USER}:${hash}\n`)
    renameSync(`${file}.new`, file)
    const auth = Buffer.from(`${USER}:${password}`).toString('base64')
    writeFileSync(join(this.#folder, 'config.json'), JSON.stringify({ auths: { [this.address]: { auth } } }))
  }

  /** The registry answers "manifest unknown" for all images of the repository from now on. */
  delete(repository: string): void {
    rmSync(join(this.#folder, 'data/docker/registry/v2/repositories', repository), { recursive: true })
  }

  /** The environment of a user who has logged in with the current password. */
  loggedIn(): NodeJS.ProcessEnv {
    return { DOCKER_CONFIG: this.#folder }
  }

  /** Makes an image whose containers print `text` and wait, and leaves it only in the registry. Returns its full name. */
  async publish(host: LabHost, name: string, text: string, base?: string): Promise<string> {
    const image = `${this.address}/${name}`
    await makeImage(host, image, text, base)
    await mustDocker(host, ['push', image], this.loggedIn())
    await mustDocker(host, ['rmi', image])
    return image
  }
}

/** Makes an image on this host's engine: `base` with one more layer. Its containers print `text` and wait. */
export async function makeImage(host: LabHost, image: string, text: string, base = 'busybox'): Promise<void> {
  const name = 'image-in-making'
  await mustDocker(host, ['run', '--name', name, '--network', 'none', base, 'sh', '-c', 'echo "$0" >/text', text])
  const command = 'CMD ["sh", "-c", "trap exit TERM; cat /text; sleep 10000 & wait"]'
  await mustDocker(host, ['commit', '--change', command, name, image])
  await mustDocker(host, ['rm', name])
}

/** Runs docker against the host's engine. @throws unless it succeeds */
export async function mustDocker(host: LabHost, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, stderr } = await host.docker(args, { env })
  if (code !== 0) throw new Error(`docker ${args.join(' ')} on ${host.name}: ${stderr}`)
  return stdout
}
