// Patterns as in .dockerignore: a pattern also matches all that is below a matching folder, `!` makes an exception, and the last match counts.

import { posix } from 'node:path'
import { Minimatch } from 'minimatch'
import { pathBelow, slashed } from '../../../../lib/files/local-path.ts'

const AS_DOCKER = { dot: true, nobrace: true, noext: true, nonegate: true, nocomment: true }

export class PathPatterns {
  readonly #root: string
  readonly #patterns: readonly { readonly glob: Minimatch; readonly isException: boolean }[]

  /** @param root the folder that the patterns are relative to; they match nothing outside it */
  constructor(root: string, patterns: readonly string[]) {
    this.#root = root
    this.#patterns = patterns.flatMap((given) => {
      const isException = given.trim().startsWith('!')
      const text = given.trim().replace(/^!\s*/, '')
      if (text === '') return []
      // In Docker, `**.log` also matches in subfolders, although `**` is not a whole path segment.
      const glob = posix
        .normalize(slashed(text))
        .replace(/^\/+|\/+$/g, '')
        .replace(/(^|\/)\*\*(?=[^/])/g, '$1**/*')
      return [{ glob: new Minimatch(glob === '.' ? '**' : glob, AS_DOCKER), isException }]
    })
  }

  matches(path: string): boolean {
    return this.#patterns[this.#lastMatch(path)]?.isException === false
  }

  /** Whether the folder matches, and no `!` pattern can match anything inside it. */
  matchesAllIn(folder: string): boolean {
    const at = this.#lastMatch(folder)
    if (this.#patterns[at]?.isException !== false) return false
    const name = pathBelow(this.#root, folder) ?? ''
    return !this.#patterns.slice(at).some(({ glob, isException }) => isException && glob.match(name, true))
  }

  mayMatchIn(folder: string): boolean {
    const name = pathBelow(this.#root, folder) ?? ''
    const leadsInto = (): boolean =>
      this.#patterns.some(({ glob, isException }) => !isException && glob.match(name, true))
    return name === '' || this.matches(folder) || leadsInto()
  }

  #lastMatch(path: string): number {
    const parts = pathBelow(this.#root, path)?.split('/') ?? []
    const names = parts.map((_, at) => parts.slice(0, at + 1).join('/')).filter((name) => name !== '')
    return this.#patterns.findLastIndex(({ glob }) => names.some((name) => glob.match(name)))
  }
}
