// Explains how to replace a project's engine-local network with a cluster network.

import { PROGRAM } from '../../line/program.ts'

export function networkAdvice(driver: string): string {
  const create =
    driver === 'macvlan' || driver === 'ipvlan'
      ? [
          'docker network create --config-only --subnet SUBNET --gateway GATEWAY --ip-range RANGE -o parent=INTERFACE NAME-here    # on each node, with its own range',
          `${PROGRAM} network create -d ${driver} --scope swarm --config-from NAME-here NAME`,
          'The engine chooses the addresses, so remove ipv4_address; a RANGE of /32 gives a fixed one.',
          "Remove Compose's network with this subnet before the up. To go back later, run `docker compose up -d`.",
        ]
      : [`${PROGRAM} network create -d overlay --attachable NAME`]
  return [
    'Create one for the cluster under a new name, and give it in the Compose file as {external: true, name: NAME}:',
    ...create,
  ].join('\n  ')
}
