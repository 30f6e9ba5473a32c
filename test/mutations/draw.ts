// Draws the mutations of a run, and writes their switches into the copy of the build.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { dirname, join, relative } from 'node:path'
import { SeededRandom } from '../../src/lib/random.ts'
import { conditionsOf, type Span, withSwitches } from './conditions.ts'
import type { Request } from './request.ts'

export interface Mutation extends Span {
  /** its place in the seed's order, so it is valid only while the folders stay as they are */
  readonly id: number
  /** from the build's folder: `src/worker/tasks/next-step.js` */
  readonly file: string
  readonly text: string
}

/** @throws with a message for the user if there is nothing to draw */
export function draw(root: string, { folders, seed, count, skipped, only }: Request): readonly Mutation[] {
  const random = new SeededRandom(seed)
  const drawn = [...new Set(folders.flatMap((folder) => builtFiles(root, folder)))]
    .flatMap((file) => {
      const code = readFileSync(join(root, 'build', file), 'utf8')
      return conditionsOf(code).map((span) => ({ span, file, code, rank: random.float() }))
    })
    .sort((a, b) => a.rank - b.rank)
    .map((one, at) => ({ ...one, id: at + 1 }))
    .filter(({ id }) => !skipped.includes(id))
    .slice(0, count)
  if (drawn.length === 0) throw new Error(`no condition of ${folders.join(', ')} is drawn`)
  const missing = only.find((id) => !drawn.some((one) => one.id === id))
  if (missing !== undefined) throw new Error(`--only ${missing} is not among the ${drawn.length} drawn mutations`)
  return drawn
    .filter(({ id }) => only.length === 0 || only.includes(id))
    .map(({ span, file, code, id }) => {
      const condition = code.slice(span.start, span.end).replace(/\s+/g, ' ')
      return { ...span, id, file, text: `${placeOf(root, file, code.slice(0, span.start))}: !(${condition})` }
    })
}

export function install(build: string, mutations: readonly Mutation[]): void {
  for (const file of new Set(mutations.map((one) => one.file))) {
    const code = withSwitches(
      readFileSync(join(build, file), 'utf8'),
      mutations.filter((one) => one.file === file),
    )
    const switchFile = relative(dirname(file), 'test/mutations/switch.js')
    writeFileSync(join(build, file), `import { mutate } from '${switchFile}'; ${code}`)
  }
}

/** The sources give the names, because build/ may still hold the output of files that have moved. */
function builtFiles(root: string, folder: string): readonly string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(folder, name.replace(/\.ts$/, '.js')))
    .filter((file) => existsSync(join(root, 'build', file)))
    .sort()
}

/** The file and line of the sources for the compiled code that follows `before`. */
function placeOf(root: string, file: string, before: string): string {
  const lines = before.split('\n')
  const map = new SourceMap(JSON.parse(readFileSync(join(root, 'build', `${file}.map`), 'utf8')))
  const origin = map.findOrigin(lines.length, (lines.at(-1)?.length ?? 0) + 1)
  return 'lineNumber' in origin
    ? `${file.replace(/\.js$/, '.ts')}:${origin.lineNumber}`
    : `build/${file}:${lines.length}`
}
