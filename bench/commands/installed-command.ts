/** Installs swarmctl into a folder as the packages do, with their Node.js and their launcher. */
import { dirname, join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { productNode } from '../../lab/product-node.ts'
import { must } from '../../lab/run.ts'

/** @returns the path of the command, which has filled its cache for the home folder of `env` */
export async function installedCommand(folder: string, env: NodeJS.ProcessEnv): Promise<string> {
  const PATH = `${dirname(productNode)}:${env.PATH}`
  await must([join(projectRoot, 'scripts/install.sh')], { env: { ...env, PATH, DESTDIR: folder, PREFIX: '/usr' } })
  const command = join(folder, 'usr/bin/swarmctl')
  await must([command, '--version'], { env })
  return command
}
