// Builds build/ with tsc, then dist/ with the bundler. tsc compiles only changed files. Output without a source is removed, because
// deleted tests must not run.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const output = join(root, 'build')
try {
  if (!existsSync(join(output, 'tsbuildinfo'))) rmSync(output, { recursive: true, force: true })
  for (const file of existsSync(output) ? readdirSync(output, { recursive: true }) : []) {
    const source = file.match(/^(.+)\.js(?:\.map)?$/)?.[1]
    if (source && !existsSync(join(root, `${source}.ts`))) rmSync(join(output, file))
  }
} catch (error) {
  console.error(
    `build: could not change the old build/ (${error.code}): run "sudo make clean", because root has built it`,
  )
  process.exit(1)
}
const steps = [
  [join(root, 'node_modules/.bin/tsc'), '-p', 'tsconfig.json'],
  [join(root, 'node_modules/.bin/tsc'), '-p', 'src/ui/tsconfig.json'],
  [process.execPath, 'scripts/bundle.mjs'],
  [process.execPath, 'scripts/bundle-packages.mjs'],
]
for (const [program, ...args] of steps) {
  const { status } = spawnSync(program, args, { cwd: root, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
