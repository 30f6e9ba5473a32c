// The files of the page. scripts/bundle.mjs puts them into the program.

import { extname } from 'node:path'
import { gzipSync } from 'node:zlib'
import { CliError } from '../line/cli-error.ts'

declare const SWARMCTL_PAGE: string | undefined

export interface PageFile {
  readonly type: string
  readonly text: string
  readonly gzipped: Buffer
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}

export function bundledPage(): ReadonlyMap<string, PageFile> {
  if (typeof SWARMCTL_PAGE !== 'string') throw new CliError('this build has no page: run dist/swarmctl.mjs')
  return pageFiles(JSON.parse(SWARMCTL_PAGE) as Record<string, string>)
}

/** @param texts the contents of the files, by file name */
export function pageFiles(texts: Readonly<Record<string, string>>): ReadonlyMap<string, PageFile> {
  return new Map(
    Object.entries(texts).map(([name, text]) => [
      name,
      { type: TYPES[extname(name)] ?? 'text/plain; charset=utf-8', text, gzipped: gzipSync(text) },
    ]),
  )
}
