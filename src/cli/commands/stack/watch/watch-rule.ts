// Decides what a changed file means for each service.

import { basename, posix } from 'node:path'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { isInFolder, pathBelow } from '../../../../lib/files/local-path.ts'
import type { WatchAction, WatchExec } from '../../../compose/load-watch.ts'
import type { FileChange } from './file-watcher.ts'
import type { PathPatterns } from './path-patterns.ts'

export interface WatchRule {
  /** the service's name in the Compose file */
  readonly service: string
  readonly action: WatchAction
  /** the watched path on this machine: absolute, and without symbolic links */
  readonly path: string
  /** the path in the container to which files are copied; undefined if the action copies nothing */
  readonly target: string | undefined
  readonly include: PathPatterns | undefined
  readonly ignore: PathPatterns
  readonly dockerignore: PathPatterns | undefined
  readonly hasInitialSync: boolean
  readonly exec: WatchExec | undefined
}

/** A path on this machine and its target path in the containers. */
export interface Copy {
  readonly source: string
  readonly target: string
  readonly rule: WatchRule
}

export interface Reaction {
  readonly service: string
  readonly copies: readonly Copy[]
  readonly deploy: { readonly action: 'rebuild' | 'restart'; readonly causes: readonly string[] } | undefined
}

/** The temporary files of JetBrains' editors, Emacs, Vim, Kate, GNOME's editors and Go, and the folders of Git and IDEA. */
const TEMPORARY =
  /^(?:\.git|\.idea|.*___jb_(?:old|tmp)___|\.#.*|#.*#|4913|.*~|\..*\.(?:sw[pxon]|kate-swp)|\.goutputstream-.*|.*-go-tmp-umask)$/s

export function concerns(rule: WatchRule, path: string): boolean {
  const name = pathBelow(rule.path, path)
  if (name === undefined || isTemporary(name) || rule.dockerignore?.matches(path)) return false
  return name === '' || (!rule.ignore.matches(path) && rule.include?.matches(path) !== false)
}

/** Whether the folder can contain a path that the rule matches. */
export function looksInto(rule: WatchRule, folder: string): boolean {
  if (isInFolder(folder, rule.path)) return true
  const name = pathBelow(rule.path, folder)
  if (name === undefined || isTemporary(name) || rule.dockerignore?.matchesAllIn(folder)) return false
  return !rule.ignore.matchesAllIn(folder) && rule.include?.mayMatchIn(folder) !== false
}

/** Decides what each service must do for these changes. As in Compose, every matching rule applies. A rebuild includes a restart. */
export function reactionsTo(rules: readonly WatchRule[], changes: readonly FileChange[]): readonly Reaction[] {
  const hits = rules.flatMap((rule) =>
    changes
      // A change of the watched folder itself is skipped. Its counterpart in the container belongs to the image, and must not be deleted or
      // get another owner.
      .filter(({ path, isFolder }) => concerns(rule, path) && !(isFolder && path === rule.path))
      .map(({ path }) => ({ rule, source: path })),
  )
  return [...groupBy(hits, ({ rule }) => rule.service)].map(([service, own]): Reaction => {
    const deploying = own.filter(({ rule }) => rule.action === 'rebuild' || rule.action.endsWith('restart'))
    const action = deploying.some(({ rule }) => rule.action === 'rebuild') ? 'rebuild' : 'restart'
    const causes = [...new Set(deploying.map(({ source }) => source))]
    const copies = own.flatMap(({ rule, source }) =>
      rule.target === undefined ? [] : [{ rule, source, target: targetOf(rule.target, rule.path, source) }],
    )
    return { service, copies, deploy: causes.length > 0 ? { action, causes } : undefined }
  })
}

/** The path in the container for a changed path. A single watched file is copied to `target` itself, unless that is written as a folder. */
function targetOf(target: string, watched: string, source: string): string {
  const isFolder = /(?:^|\/)\.{0,2}$/.test(target)
  return posix.resolve('/', target, pathBelow(watched, source) || (isFolder ? basename(source) : ''))
}

function isTemporary(name: string): boolean {
  return name.split('/').some((part) => TEMPORARY.test(part))
}
