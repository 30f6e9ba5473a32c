// Reads `develop.watch`. Only `stack watch` checks it, so that a deployment does not fail because of a section that it ignores.

import { resolve } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import type { Environment } from '../line/flags.ts'
import * as read from './fields.ts'
import type { ServiceModel } from './model.ts'
import { ComposeError, type MapNode, type Position } from './node.ts'
import { bool, castText, choice, command, extensible, list, map, pairs, type Shape, text } from './shape.ts'
import { validate } from './validate.ts'

const ACTIONS = ['sync', 'rebuild', 'restart', 'sync+restart', 'sync+exec'] as const
export type WatchAction = (typeof ACTIONS)[number]

/** The command of a `sync+exec` rule. The fields have the same names as in the API's exec request. */
export interface WatchExec {
  readonly Cmd: readonly string[]
  readonly User?: string
  readonly Privileged?: boolean
  readonly WorkingDir?: string
  readonly Env?: readonly string[]
}

export interface WatchModel {
  readonly action: WatchAction
  /** the watched path on this machine, made absolute */
  readonly path: string
  /** the path in the container; undefined if the action copies nothing */
  readonly target: string | undefined
  readonly include: readonly string[]
  readonly ignore: readonly string[]
  readonly hasInitialSync: boolean
  readonly exec: WatchExec | undefined
  readonly at: Position
}

const patterns = choice(text, list(text))
const ruleShape = map(
  {
    path: text,
    action: { kind: 'scalar', types: ['string'], oneOf: ACTIONS },
    target: text,
    include: patterns,
    ignore: patterns,
    initial_sync: bool,
    exec: map({ command, user: text, privileged: bool, working_dir: text, environment: pairs }, extensible),
  },
  { ...extensible, required: ['path', 'action'] },
)
const developShape: Shape = map({ watch: list(ruleShape) }, extensible)

/** @throws {ComposeError} */
export function loadWatch(name: string, { develop }: ServiceModel, environment: Environment): readonly WatchModel[] {
  if (!develop) return []
  validate(develop, developShape, ['services', name, 'develop'])
  const items = read.itemsIn(develop, 'watch') ?? []
  if (items.length > LIMITS.watchRules) {
    throw new ComposeError(develop.at, `develop.watch has more than ${LIMITS.watchRules} rules`)
  }
  return items.flatMap((item) => (item.kind === 'map' ? [loadRule(item, environment)] : []))
}

function loadRule(rule: MapNode, environment: Environment): WatchModel {
  const { at } = rule
  const action = ACTIONS.find((one) => one === read.text(rule, 'action')) ?? 'sync'
  const path = read.text(rule, 'path')
  if (!path) throw new ComposeError(at, 'a rule of develop.watch needs a path')
  const target = action.startsWith('sync') ? (read.text(rule, 'target') ?? '') : undefined
  if (target === '') throw new ComposeError(at, `the action ${action} needs a target`)
  if (`${path}${target ?? ''}`.includes('\0')) throw new ComposeError(at, 'a path contains a zero byte')
  const exec = action === 'sync+exec' ? loadExec(read.mapIn(rule, 'exec'), environment) : undefined
  if (exec?.Cmd.length === 0) throw new ComposeError(at, 'the action sync+exec needs exec.command')
  return {
    action,
    path: resolve(path),
    target,
    include: patternsIn(rule, 'include'),
    ignore: patternsIn(rule, 'ignore'),
    hasInitialSync: isOn(rule, 'initial_sync') || isOn(rule, 'x-initialSync'),
    exec,
    at,
  }
}

function patternsIn(rule: MapNode, key: string): readonly string[] {
  const found = read.textOrTexts(rule, key) ?? []
  if (found.join('').length <= LIMITS.watchPatternCharacters) return found
  throw new ComposeError(rule.at, `the patterns of ${key} have more than ${LIMITS.watchPatternCharacters} characters`)
}

function loadExec(exec: MapNode | undefined, environment: Environment): WatchExec {
  const variables = [...(read.environment(exec, 'environment') ?? [])].flatMap(([name, given]) => {
    const value = given ?? environment[name]
    return typeof value === 'string' ? [`${name}=${value}`] : []
  })
  return read.compact<WatchExec>({
    Cmd: read.command(exec, 'command') ?? [],
    User: read.text(exec, 'user'),
    Privileged: isOn(exec, 'privileged'),
    WorkingDir: read.text(exec, 'working_dir'),
    Env: variables,
  })
}

function isOn(map: MapNode | undefined, key: string): boolean {
  return castText(read.text(map, key) ?? '', 'boolean') === true
}
