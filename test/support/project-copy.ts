/** A clone of this project with uncommitted changes included, in one commit, for tests of git and npm. */
// Needs: git
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'

const PROGRAMS = ['swarmctl', 'swarmd', 'swarmd-net']
const NAMES = [
  'package.json',
  'package-lock.json',
  'CHANGELOG.md',
  'README.md',
  'LICENSE',
  '.gitattributes',
  '.gitignore',
  'packaging',
  'scripts',
  'src',
]

/** The way to npm's registry on machines behind a proxy. */
const NETWORK = /^(https?_proxy|no_proxy|node_extra_ca_certs|npm_config_(cafile|https_proxy|proxy|registry))$/i

export interface ProjectCopy {
  readonly path: string
  readonly read: (name: string) => string
  /** The version that a build of the present commit should report. */
  readonly version: () => Promise<string>
  /** Runs a program in the clone, without the settings that npm passes to tests. */
  readonly run: (...argv: readonly string[]) => Promise<string>
  /** Installs a package like `npm install --global`, and returns the output of `--version` for each program. */
  readonly install: (what: string, ...flags: readonly string[]) => Promise<readonly string[]>
}

/** @param options.bare without node_modules, as git clones it */
export async function copyProject(
  test: { teardown(handler: () => void): void },
  options: { readonly bare: boolean },
): Promise<ProjectCopy> {
  const folder = mkdtempSync(join(tmpdir(), 'swarmctl-copy-'))
  test.teardown(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'project')
  for (const name of NAMES) cpSync(join(projectRoot, name), join(path, name), { recursive: true })
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => NETWORK.test(name))),
    PATH: process.env.PATH,
    HOME: folder,
    EMAIL: 'release@localhost',
    GIT_AUTHOR_NAME: 'release',
    GIT_COMMITTER_NAME: 'release',
  }
  const run = async (...argv: readonly string[]) => (await must(argv, { cwd: path, env, timeoutMs: 900_000 })).trim()
  await run('git', 'init', '--quiet')
  await run('git', 'add', '--all')
  await run('git', 'commit', '--quiet', '--message', 'a copy')
  if (!options.bare) symlinkSync(join(projectRoot, 'node_modules'), join(path, 'node_modules'))
  return {
    path,
    read: (name) => readFileSync(join(path, name), 'utf8'),
    version: async () => {
      const { version } = JSON.parse(readFileSync(join(path, 'package.json'), 'utf8')) as { version: string }
      return `${version}+${(await run('git', 'rev-parse', 'HEAD')).slice(0, 8)}`
    },
    run,
    install: async (what, ...flags) => {
      const prefix = mkdtempSync(join(folder, 'prefix-'))
      await run('npm', 'install', '--global', '--prefix', prefix, ...flags, what)
      return Promise.all(PROGRAMS.map((program) => run(join(prefix, 'bin', program), '--version')))
    },
  }
}
