// Builds the watch rules from the services' `develop.watch`, with symbolic links resolved and .dockerignore applied.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { withoutLinks } from '../../../../lib/files/byte-names.ts'
import { isInFolder, resolveSource } from '../../../../lib/files/local-path.ts'
import { isRemoteContext } from '../../../compose/load-build.ts'
import { loadWatch, type WatchModel } from '../../../compose/load-watch.ts'
import type { BuildModel, ServiceModel } from '../../../compose/model.ts'
import { ComposeError, place } from '../../../compose/node.ts'
import { orExplain } from '../../../line/cli-error.ts'
import type { Environment } from '../../../line/flags.ts'
import { damageOutsideCommentLines, readText } from '../../../line/text-file.ts'
import { PathPatterns } from './path-patterns.ts'
import type { WatchRule } from './watch-rule.ts'

/** @throws {CliError} */
export function readRules(
  services: ReadonlyMap<string, ServiceModel>,
  environment: Environment,
  warn: (text: string) => void,
): readonly WatchRule[] {
  return [...services].flatMap(([service, model]) =>
    loadWatch(service, model, environment).flatMap((given): readonly WatchRule[] => {
      requireBuild(service, model, given)
      const path = withoutLinks(given.path)
      if (given.target !== undefined && isBound(model, path)) {
        // A bind-mounted path is not synced: on a single machine, the sync would write through the mount to the watched file itself.
        warn(`${place(given.at)}: ${given.path} is not watched, because ${service} has it as a bind mount`)
        return []
      }
      if (!existsSync(path)) warn(`${place(given.at)}: ${given.path} does not exist yet`)
      return [
        {
          service,
          action: given.action,
          path,
          target: given.target,
          include: given.include.length > 0 ? new PathPatterns(path, given.include) : undefined,
          ignore: new PathPatterns(path, given.ignore),
          dockerignore: model.build && dockerignoreOf(model.build),
          hasInitialSync: given.hasInitialSync,
          exec: given.exec,
        },
      ]
    }),
  )
}

function requireBuild(service: string, { build }: ServiceModel, { action, at }: WatchModel): void {
  if (build) return
  if (action === 'rebuild') throw new ComposeError(at, `service ${service} has no build, so it cannot be rebuilt`)
  if (action !== 'sync+restart') return
  throw new ComposeError(
    at,
    `sync+restart needs a build in service ${service}, because a restarted task gets a new container from its image. Add a build that copies the files, or use sync+exec, or make the file a config and use restart`,
  )
}

function isBound({ volumes = [] }: ServiceModel, path: string): boolean {
  return volumes.some(
    ({ type, source = '' }) => type === 'bind' && isInFolder(withoutLinks(resolveSource(source)), path),
  )
}

function dockerignoreOf({ directory, context = '.', dockerfile = 'Dockerfile' }: BuildModel): PathPatterns | undefined {
  if (isRemoteContext(context)) return undefined
  const root = withoutLinks(resolve(directory, context))
  const file = [`${resolve(root, dockerfile)}.dockerignore`, join(root, '.dockerignore')].find(existsSync)
  if (file === undefined) return undefined
  const lines = orExplain(() => readText(file, damageOutsideCommentLines)).split('\n')
  const patterns = lines.filter((line) => !line.startsWith('#'))
  return new PathPatterns(root, patterns)
}
