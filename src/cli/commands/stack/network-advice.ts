// Says how a project gets a network of the cluster in place of one that ends at its engine.

import { PROGRAM } from '../../line/program.ts'

export function networkAdvice(driver: string): string {
  const create =
    driver === 'macvlan' || driver === 'ipvlan'
      ? [
          'docker network create --config-only --subnet SUBNET --ip-range RANGE -o parent=INTERFACE NAME-here    # on each node, with its own range',
          `${PROGRAM} network create -d ${driver} --scope swarm --config-from NAME-here NAME`,
        ]
      : [`${PROGRAM} network create -d overlay --attachable NAME`]
  return [
    'Create one for the cluster under a new name, and give it in the Compose file as {external: true, name: NAME}:',
    ...create,
  ].join('\n  ')
}
