/** Chooses the Node.js on which the lab, the tests and the bench run the programs. */
import { existsSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from './layout.ts'

/** The first Node.js in PATH, which builds the project. */
export const machineNode: string = realpathSync(
  (process.env.PATH ?? '')
    .split(':')
    .map((folder) => join(folder, 'node'))
    .find(existsSync) ?? process.execPath,
)

/** scripts/fetch-node.sh makes it for the tests and the bench. The demo does without. */
const packagedNode = join(projectRoot, '.build/tools/node/native/bin/node')

export const productNode: string = realpathSync(
  process.env.SWARMCTL_NODE || (existsSync(packagedNode) ? packagedNode : machineNode),
)
