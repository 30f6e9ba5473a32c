// Carries a path's data between its folder and a volume, when `x-swarmctl.mounts` asks for the other one.

import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'
import type { MountedPath } from './mounted-paths.ts'

/** @throws {CliError} */
export function refuseCarry(paths: readonly MountedPath[]): void {
  const other = paths.find(({ dataIn, chosenPlace }) => chosenPlace && chosenPlace !== (dataIn ?? 'volume'))
  if (other?.dataIn || other?.chosenPlace === 'folder')
    throw new CliError(`the data of ${printable(other.name)} is not in a ${other.chosenPlace}. Nothing was changed.`)
}
