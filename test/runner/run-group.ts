// Runs the compiled test files that are its arguments one after another, each as a test of its own.
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tap'

/** as scripts/bundle-packages.mjs writes it */
interface BundledTap {
  readonly default: Test
  enterFile(file: Test): void
}

const { default: t, enterFile } = (await import('tap')) as unknown as BundledTap
const [folder, env] = [process.cwd(), { ...process.env }]
for (const built of process.argv.slice(2)) {
  await t.test(built, { testdir: resolve('.tap/fixtures', built.replaceAll('/', '-')) }, async (file) => {
    enterFile(file)
    await import(pathToFileURL(built).href)
  })
  process.chdir(folder)
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name]
  Object.assign(process.env, env)
}
