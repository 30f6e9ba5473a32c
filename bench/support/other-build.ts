/** Finds the programs of the build that `--against` names. */
import { existsSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Product } from './measure.ts'

const TITLE = 'other build'

/**
 * @param path a built checkout, or a swarmd.mjs
 * @throws if a program is missing
 */
export function otherBuild(path: string): Product {
  const existing = (file: string): string => {
    if (!existsSync(file))
      throw new Error(`--against ${path}: there is no ${file}; expected a built checkout or its swarmd.mjs`)
    return file
  }
  const found = existing(resolve(path))
  if (!statSync(found).isDirectory()) return { title: TITLE, swarmd: { program: found } }
  return {
    title: TITLE,
    swarmd: { program: existing(join(found, 'dist/swarmd.mjs')) },
    crowdProgram: existing(join(found, 'build/bench/managers/crowd-program.js')),
  }
}
