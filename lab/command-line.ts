/** What the command lines of both labs do alike. */
import { spawn } from 'node:child_process'
import { type ImageSet, isImageSet, tagsOf } from './images.ts'

export const say = (line: string): void => void process.stdout.write(`${line}\n`)

/** @param main gets the arguments of this process, and returns its exit code */
export async function runCommandLine(main: (argv: readonly string[]) => Promise<number>): Promise<void> {
  process.stdout.on('error', () => {}) // writing fails after "| head", which must not stop the command halfway
  try {
    process.exitCode = await main(process.argv.slice(2))
  } catch (error) {
    process.stderr.write(`lab: ${error instanceof Error ? error.message : error}\n`)
    process.exitCode = 1
  }
}

/** Connects the command to this terminal. */
export function interactive(argv: readonly string[], env?: NodeJS.ProcessEnv): Promise<number> {
  const [program = '', ...args] = argv
  return new Promise((done, fail) => {
    const child = spawn(program, args, { stdio: 'inherit', ...(env && { env }) })
    for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => child.kill(name))
    child.once('error', fail)
    child.once('exit', (code) => done(code ?? 128))
  })
}

/** The command `images`. */
export async function images(lab: { loadImages(set: ImageSet): Promise<void> }, set: string): Promise<number> {
  if (!isImageSet(set)) throw new Error(`"${set}" is not a set of images: base, voting-app, https or compose`)
  await lab.loadImages(set)
  say(tagsOf(set).join('\n'))
  return 0
}
