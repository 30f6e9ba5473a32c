// Refuses a Compose file that depends on local files or variables. The page sends only the file's text, without its folder or the user's
// environment. Such values would be missing, or would silently come from the machine that runs `swarmctl ui`.

import { slashed } from '../../lib/files/local-path.ts'
import { loadCompose } from '../compose/load.ts'
import type { ComposeModel } from '../compose/model.ts'
import { field, isNull, type Node, place } from '../compose/node.ts'
import { parseYaml } from '../compose/parse-yaml.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'
import { PROGRAM } from '../line/program.ts'

export const COMPOSE_FILE = 'compose.yml'

const FILE_KEYS = [
  'include',
  'services.*.extends.file',
  'services.*.env_file',
  'services.*.label_file',
  'secrets.*.file',
  'configs.*.file',
]

/** A base folder in which no file can exist. It is so deep that a relative path with `..` still stays below NOWHERE. */
const NOWHERE = '/dev/null'
const DIRECTORY = `${NOWHERE}${'/-'.repeat(100)}`

export interface Surroundings {
  readonly stack: string
  readonly environment: Environment
}

/** @throws {CliError} also for a mistake in the file */
export function requireSelfContained(text: string, { stack, environment }: Surroundings): void {
  const refusal = (what: string): CliError =>
    new CliError(
      `${what}. The page deploys only a file that needs nothing else. In the file's folder, run: ${PROGRAM} stack deploy -c ${COMPOSE_FILE} ${stack}`,
    )
  const { root } = parseYaml(text, COMPOSE_FILE)
  for (const key of FILE_KEYS) {
    const [found] = nodesAt(root, key.split('.'))
    if (found) throw refusal(`${place(found.at)}: ${key.replace(/^.*\*\./, '')} names another file`)
  }
  const guarded = new Proxy(environment, {
    get: (_, name: string) => {
      throw refusal(`${COMPOSE_FILE} would take the variable ${name} from the environment of "${PROGRAM} ui"`)
    },
  })
  const { model } = loadCompose([{ name: COMPOSE_FILE, text }], {
    directory: DIRECTORY,
    environment: guarded,
    envFiles: [],
  })
  const use = localUse(model)
  if (use !== undefined) throw refusal(use)
}

function nodesAt(node: Node | undefined, [key, ...rest]: readonly string[]): readonly Node[] {
  if (!node || isNull(node)) return []
  if (key === undefined) return [node]
  if (node.kind !== 'map') return []
  const children = key === '*' ? [...node.entries.values()].map((entry) => entry.node) : [field(node, key)]
  return children.flatMap((child) => nodesAt(child, rest))
}

/**
 * Describes the first use of a local path: a relative mount, or the file of a seccomp profile. The loaded model is searched instead of the
 * text, because only there variables have their defaults and relative paths are resolved.
 */
function localUse({ services }: ComposeModel): string | undefined {
  for (const [name, { volumes = [], security_opt: options = [], keyAt, at }] of services) {
    const where = (key: string): string => `${place(keyAt.get(key) ?? at)}: service ${name}`
    if (volumes.some(({ source }) => slashed(source ?? '').startsWith(`${NOWHERE}/`)))
      return `${where('volumes')} mounts a relative path`
    if (options.some((option) => /^seccomp[:=](?:\/|[a-z]:)/i.test(slashed(option))))
      return `${where('security_opt')} names the file of a seccomp profile`
  }
  return undefined
}
