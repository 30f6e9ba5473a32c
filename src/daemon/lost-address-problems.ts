// Tells the operator of a lost address, and how the node gets another. Pure.

import { ADDRESS_GONE, type DataPlaneProblem } from '../api/networks/data-plane.ts'
import type { LostAddress, MemberAddresses } from './address-watch.ts'
import { DEFAULT_LISTEN_ADDRESS, hostOf, joinHostPort, portOf } from './addresses.ts'

/** @param isOnlyManager such a node must not leave, because the cluster would end with it */
export function lostAddressProblems(
  lost: readonly LostAddress[],
  own: MemberAddresses,
  isOnlyManager: boolean,
): readonly DataPlaneProblem[] {
  const remedy = isOnlyManager
    ? `run \`${newAddressCommand(lost, own)}\` on it, which keeps the cluster, and then \`swarmctl swarm rejoin ${shownAddress(lost, own.advertiseAddress)}\` on each worker`
    : 'let the node leave and join again with another --advertise-addr'
  return lost.map(({ address, device }) => ({
    code: ADDRESS_GONE,
    message: `this node's address ${address} is gone from ${device}, and no single new address there replaces it: restore it, or ${remedy}`,
    subject: address,
  }))
}

/** It repeats the addresses that the operator has chosen, or the command would open the cluster's ports on all links. */
function newAddressCommand(
  lost: readonly LostAddress[],
  { listenAddress, advertiseAddress, dataPathAddress }: MemberAddresses,
): string {
  return [
    `swarmctl swarm init --force-new-cluster --advertise-addr ${shownAddress(lost, advertiseAddress)}`,
    ...(listenAddress === DEFAULT_LISTEN_ADDRESS ? [] : [`--listen-addr ${shownAddress(lost, listenAddress)}`]),
    ...(dataPathAddress ? [`--data-path-addr ${shownHost(lost, dataPathAddress)}`] : []),
  ].join(' ')
}

function shownAddress(lost: readonly LostAddress[], address: string): string {
  return joinHostPort(shownHost(lost, hostOf(address)), portOf(address))
}

function shownHost(lost: readonly LostAddress[], host: string): string {
  return lost.some(({ address }) => address === host) ? 'ADDRESS' : host
}
