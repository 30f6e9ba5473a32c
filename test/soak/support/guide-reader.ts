// A reader of a guide, who types its commands and writes its files on one host. The lab has no systemd, so `start` runs a unit's command.

import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { productNode } from '../../../lab/product-node.ts'
import type { RunResult } from '../../../lab/run.ts'

/** `systemctl enable --now UNIT` only checks that the unit is installed. */
const SHELL = `exec 2>&1 </dev/null; sudo() { "$@"; }; systemctl() { test -f "/etc/systemd/system/\${3/@*./@.}"; }`

/** Returns a function that gives the first block of code after a text of the guide. */
export function blocksOf(guide: string): (after: string) => string {
  const page = readFileSync(join(projectRoot, guide), 'utf8')
  return (after) => {
    const at = page.indexOf(after)
    const [, block] = /^```\w+\n(.*?)^```/ms.exec(page.slice(at)) ?? []
    if (at < 0 || !block) throw new Error(`${guide} has no block after "${after}"`)
    return block
  }
}

/** Lets the host install into /usr/local/bin and use /dev/shm, without a trace on this machine. */
export async function prepareHost(host: LabHost): Promise<void> {
  const bin = join(host.paths.dir, 'local-bin')
  for (const folder of [bin, `${bin}.work`]) mkdirSync(folder)
  writeFileSync(join(bin, 'swarmctl'), `#!/bin/sh\nexec '${productNode}' '${swarmctlLauncher}' "$@"\n`, { mode: 0o755 })
  await new GuideReader(host).type(`
    mount -t overlay overlay -o lowerdir=/usr/local/bin,upperdir=${bin},workdir=${bin}.work /usr/local/bin
    mount -t tmpfs tmpfs /dev/shm`)
}

export class GuideReader {
  /** has the working folder, the home, the temporary files and the units' state */
  readonly disk: string
  readonly folder: string
  /** everything that commands and units have printed */
  printed = ''
  readonly #host: LabHost
  readonly #env: NodeJS.ProcessEnv

  constructor(host: LabHost, env: NodeJS.ProcessEnv = {}) {
    this.#host = host
    this.disk = mkdtempSync(join(host.paths.dir, 'reader-'))
    this.folder = join(this.disk, 'shop')
    const [HOME, TMPDIR] = [join(this.disk, 'home'), join(this.disk, 'tmp')]
    for (const folder of [this.folder, HOME, TMPDIR]) mkdirSync(folder)
    const usual = host.clientEnv('swarmd')
    this.#env = { ...usual, HOME, TMPDIR, ...env, PATH: `/usr/local/bin:${env.PATH ?? usual.PATH}` }
  }

  write(files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.folder, name)), { recursive: true })
      writeFileSync(join(this.folder, name), text)
    }
  }

  /** Adds a block to the host's file that its first line names. */
  append(block: string): void {
    appendFileSync(this.#inEtc(block.slice('# '.length, block.indexOf('\n'))), block)
  }

  /** Runs lines of a shell, until one fails. `stdout` has both streams. */
  async attempt(lines: string, env: NodeJS.ProcessEnv = {}): Promise<RunResult> {
    const typed = lines.replaceAll('/usr/share/swarmctl/examples', join(projectRoot, 'packaging/examples'))
    const script = `${SHELL}\ncd '${this.folder}'\n${typed}`
    const result = await this.#host.exec(['bash', '--norc', '-ec', script], { env: { ...this.#env, ...env } })
    this.printed += result.stdout
    return result
  }

  /** @throws if a line fails */
  async type(lines: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
    const { code, stdout } = await this.attempt(lines, env)
    if (code !== 0) throw new Error(`${lines}: exit code ${code}: ${stdout}`)
    return stdout.trimEnd()
  }

  /** Runs the command of an installed service, such as `name@instance`, with its variables and folders. */
  start(unit: string): Promise<RunResult> {
    const [name, instance = ''] = unit.split('@')
    const text = readFileSync(this.#inEtc(`/etc/systemd/system/${name}@.service`), 'utf8').replaceAll('%i', instance)
    const settings = assignments(text)
    const STATE_DIRECTORY = join(this.disk, 'state', settings.StateDirectory ?? '')
    const RUNTIME_DIRECTORY = settings.RuntimeDirectory && `/run/${settings.RuntimeDirectory}`
    const variables = assignments(readFileSync(this.#inEtc(settings.EnvironmentFile ?? ''), 'utf8'))
    const env = { ...variables, STATE_DIRECTORY, ...(RUNTIME_DIRECTORY && { RUNTIME_DIRECTORY }) }
    return this.attempt(`mkdir -p $STATE_DIRECTORY $RUNTIME_DIRECTORY; cd /; ${settings.ExecStart}`, env)
  }

  /** The host's /etc is an overlay, so a change must go through its mount. */
  #inEtc(path: string): string {
    return `/proc/${this.#host.process('init')?.pid}/root${path}`
  }
}

function assignments(text: string): Readonly<Record<string, string>> {
  return Object.fromEntries([...text.matchAll(/^(\w+)=(.*)$/gm)].map(([, name = '', value = '']) => [name, value]))
}
