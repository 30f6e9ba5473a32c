/** Sets up `swarmctl compose`, as the packages install it, and Docker Compose for one server, each with a project of the same file. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../../lab/lab-host.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../../test/e2e/support/compose-installation.ts'
import type { BenchCluster } from '../support/bench-cluster.ts'
import { installedCommand } from './installed-command.ts'

export const COMPOSE = 'Compose'

export interface Tool {
  readonly title: string
  readonly argv: readonly string[]
  readonly project: string
  readonly env: NodeJS.ProcessEnv
}

export const argvOf = ({ argv }: Tool, words: string): readonly string[] => [...argv, ...words.split(' ')]

/** @param model the Compose file, which may use `$PROJECT` and `$PORT` */
export async function toolsOf(
  cluster: BenchCluster,
  host: LabHost,
  folder: string,
  model: object,
): Promise<readonly Tool[]> {
  if (!COMPOSE_PROGRAM) throw new Error(String(WITHOUT_COMPOSE))
  const ours = { ...host.clientEnv('swarmd'), HOME: folder, PORT: '8001' }
  const theirs = { ...host.clientEnv('engine'), HOME: folder, PORT: '8002' }
  const tool = (title: string, program: readonly string[], project: string, env: NodeJS.ProcessEnv): Tool => {
    const file = join(folder, project, 'compose.yaml')
    mkdirSync(join(folder, project))
    writeFileSync(file, JSON.stringify(model))
    return { title, argv: [...program, '-f', file], project, env: { ...env, PROJECT: project } }
  }
  return [
    tool(cluster.title, [await installedCommand(folder, ours), 'compose'], 'ours', ours),
    tool(COMPOSE, [COMPOSE_PROGRAM], 'theirs', theirs),
  ]
}
