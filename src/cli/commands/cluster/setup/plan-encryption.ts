// Decides whether `cluster create` and `cluster add` encrypt the traffic between nodes. Pure.

import { LEVELS } from '../../../../api/feature-levels.ts'
import { talkInPublic, WIREGUARD_PORTS_TEXT } from '../../../../api/networks/cluster-encryption.ts'
import { PROGRAM } from '../../../line/program.ts'
import { ENCRYPT_COMMAND } from '../../encryption-notes.ts'
import { closedWays, type Placed, type Reach, WIREGUARD_PORT } from './reach.ts'

export interface EncryptionFacts {
  /** the value of --encrypt; undefined without the flag */
  readonly asked: boolean | undefined
  /** undefined for a new cluster; `setting` is the value of its label */
  readonly cluster: { readonly setting: string | undefined; readonly level: number } | undefined
  /** the addresses of all nodes at the end */
  readonly addresses: readonly string[]
  readonly placed: readonly Placed[]
  readonly reach: Reach | undefined
}

export interface EncryptionPlan {
  /** the value that the cluster's setting gets; undefined leaves it as it is */
  readonly setting: 'on' | 'off' | undefined
  /**
   * `preferred`: if WireGuard does not work, the cluster continues without it. `ended`: the user turns encryption off, but it stays on if
   * unencrypted traffic does not work. `automatic`: the cluster turns encryption on by itself when it can, and the command does not wait.
   */
  readonly need: 'none' | 'ended' | 'automatic' | 'preferred' | 'required'
  readonly warnings: readonly string[]
}

export function planEncryption({ asked, cluster, addresses, placed, reach }: EncryptionFacts): EncryptionPlan {
  const present = cluster?.setting
  if (asked !== undefined) {
    const setting = asked ? 'on' : 'off'
    return {
      setting: setting === present ? undefined : setting,
      need: asked ? 'required' : present === 'on' ? 'ended' : 'none',
      warnings: [],
    }
  }
  const unchanged = { setting: undefined, need: present === 'on' ? 'required' : 'none', warnings: [] } as const
  if (present !== undefined || !talkInPublic(addresses)) return unchanged
  if (cluster && cluster.level < LEVELS.automaticEncryption) {
    const hint = `the nodes talk over public addresses, and the traffic between containers is not encrypted. "${ENCRYPT_COMMAND}" encrypts it`
    return { ...unchanged, warnings: [hint] }
  }
  if (cluster) {
    const hint = `the nodes talk over public addresses, and the traffic between containers is not encrypted yet. The cluster encrypts it as soon as it can, and "${PROGRAM} status" names what it waits for`
    return { setting: undefined, need: 'automatic', warnings: [hint] }
  }
  const [closed] = reach
    ? placed.flatMap((a) => placed.flatMap((b) => (a === b ? [] : closedWays(reach, a, b, WIREGUARD_PORT))))
    : []
  if (closed === undefined) return { setting: 'on', need: 'preferred', warnings: [] }
  return { setting: undefined, need: 'automatic', warnings: [inClearText(`${WIREGUARD_PORT} is closed ${closed}`)] }
}

export function inClearText(cause: string): string {
  return `the traffic between containers crosses public networks IN CLEAR, because ${cause}. Let ${WIREGUARD_PORTS_TEXT} through between all nodes; the cluster then encrypts by itself`
}
