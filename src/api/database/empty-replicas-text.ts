// What the cluster says about a single database server that gets more replicas. swarmctl prints the warning last.

import { shellText } from '../../lib/text/shell-text.ts'
import { VOLUME } from '../settings/volumes.ts'

export const SPLIT_DATA = 'each further replica starts empty, and its clients miss the data of the first'

export function emptyReplicasWarning(service: string): string {
  return [
    `WARNING: ${service} is a single database server, so ${SPLIT_DATA}.`,
    `To bring all clients back to that data, run: ${scalingBack(service)}`,
    acceptingAdvice(service),
  ].join('\n')
}

export function emptyReplicasRefusal(service: string): string {
  return `${service} is a single database server, so ${SPLIT_DATA}. Keep one replica. If you want separate databases, give the service the label ${VOLUME.emptyReplicas.label}=allow; in a Compose file, it goes into deploy.labels`
}

/** A scale down keeps the replica with the oldest data. */
export function scalingBack(service: string): string {
  return shellText(['swarmctl', 'service', 'scale', `${service}=1`])
}

export function acceptingAdvice(service: string): string {
  const accept = shellText([
    'swarmctl',
    'service',
    'update',
    '--label-add',
    `${VOLUME.emptyReplicas.label}=allow`,
    service,
  ])
  return `If that is intended, \`${accept}\` dismisses this. In a Compose file, that label goes into deploy.labels.`
}
