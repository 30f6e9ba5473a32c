// Builds the programs for "npm pack" and "npm install git+…": the package contains them, but a clone does not.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readlinkSync, realpathSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const cwd = fileURLToPath(new URL('..', import.meta.url))
// set by "npm install --global", which concerns the package and not the tools that build it
const { npm_config_global: _, npm_config_prefix: __, npm_config_location: ___, ...env } = process.env
// not to standard output, which npm uses (--json)
const run = (program, ...args) => {
  const { status } = spawnSync(program, args, { cwd, env, stdio: ['ignore', 2, 2] })
  if (status !== 0) process.exit(status ?? 1)
}

// npm names its own program. On Windows, "npm" is a script that only a shell can run.
if (!existsSync(new URL('../node_modules/esbuild', import.meta.url)))
  run(process.execPath, env.npm_execpath, 'ci', '--ignore-scripts', '--no-audit')
run(process.execPath, 'scripts/bundle.mjs')

// "npm install --global git+…" links the installed package to this clone, and then deletes the clone (npm/cli#6984). If a folder already
// exists there, npm unpacks the package into it instead.
const { npm_config_global: isGlobal, npm_config_global_prefix: prefix } = process.env
const installed = join(prefix ?? '/', process.platform === 'win32' ? '' : 'lib', 'node_modules/swarmctl')
if (isGlobal && isLink(installed) && realpathSync(installed) === realpathSync(cwd)) {
  unlinkSync(installed)
  mkdirSync(installed)
}

function isLink(path) {
  try {
    return readlinkSync(path) !== ''
  } catch {
    return false
  }
}
