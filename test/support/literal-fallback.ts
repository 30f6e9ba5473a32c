// Makes an older Caddy treat `first_exist_fallback` as 2.11.8 and later do, which neither Debian nor conda-forge has: if the last pattern
// finds no file, the matcher matches with the pattern itself as the file's name. Needs enterOwnNetwork, for a /run of its own.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

interface Matcher {
  readonly file?: { readonly try_files: readonly string[]; readonly try_policy?: string }
}

/** Gives each such matcher of a configuration an alternative, which finds a file that is named like the pattern. */
export function withLiteralFallback(config: string): string {
  return JSON.stringify(
    JSON.parse(config, (_key, value: unknown) => (Array.isArray(value) ? value.flatMap(alternatives) : value)),
  )
}

function alternatives(matcher: Matcher): readonly object[] {
  if (matcher.file?.try_policy !== 'first_exist_fallback') return [matcher]
  const pattern = matcher.file.try_files.at(-1)!
  const root = `/run/literal-${pattern.length}`
  mkdirSync(dirname(join(root, pattern)), { recursive: true })
  writeFileSync(join(root, pattern), '')
  return [matcher, { ...matcher, file: { root, try_files: [pattern] } }]
}
