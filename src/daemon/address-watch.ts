// Notices when this machine loses an address of its node, also while swarmd was stopped, and finds the address that has replaced it.

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { withChecksum } from '../lib/encoding/checksum.ts'
import { errorMessage } from '../lib/errors.ts'
import { writeFileDurably } from '../lib/files/durable-file.ts'
import type { Log } from '../lib/log.ts'
import { ownAddresses } from '../lib/net/own-addresses.ts'
import { type Clock, sleep, untilMultipleMs } from '../lib/time/clock.ts'
import { hostCommand } from '../overlay/kernel/commands.ts'
import { hostInterfaces, INTERFACE_LIST_ARGS } from '../overlay/kernel/host-interfaces.ts'
import { type AddressPlace, addressStatusOf } from './address-status.ts'
import { hostOf, isLinkLocal, joinHostPort, portOf } from './addresses.ts'
import type { Membership } from './identity/membership-file.ts'
import { readJson } from './json-file.ts'
import { outwardLinks } from './outward-links.ts'

export type MemberAddresses = Pick<Membership, 'listenAddress' | 'advertiseAddress' | 'dataPathAddress'>

/** An address of the node that the machine no longer has, and that no other replaces. */
export interface LostAddress {
  readonly address: string
  readonly device: string
}

export interface AddressChange {
  /** The node's new addresses; undefined if they have not changed. */
  readonly next: MemberAddresses | undefined
  readonly lost: readonly LostAddress[]
}

export interface AddressWatchOptions {
  /** the swarm directory under the data root */
  readonly directory: string
  readonly membership: MemberAddresses
  readonly clock: Clock
  readonly log: Log
}

type Places = Readonly<Record<string, AddressPlace>>

const FORMAT = 1
const LOOK_MS = 4_000

export class AddressWatch {
  readonly #options: AddressWatchOptions
  readonly #path: string

  constructor(options: AddressWatchOptions) {
    this.#options = options
    this.#path = join(options.directory, 'addresses.json')
  }

  /** Calls `listener` at the start and after each change of the machine's addresses, until `signal` aborts. */
  async run(listener: (news: AddressChange) => void, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    let seen: string | undefined
    while (!signal.aborted) {
      // `ownAddresses` is cheap, but names no devices. So a change in its result only triggers `look`, which runs `ip`.
      const now = ownAddresses()
        .filter((address) => !isLinkLocal(address))
        .join()
      const news = now === seen ? undefined : await this.look()
      if (news && !signal.aborted) listener(news)
      seen = now
      await sleep(clock, untilMultipleMs(clock.nowMs(), LOOK_MS), signal)
    }
  }

  /** Compares the node's addresses with those that the machine has now. Returns undefined if the machine's addresses cannot be read. */
  async look(): Promise<AddressChange | undefined> {
    const { listenAddress, advertiseAddress, dataPathAddress } = this.#options.membership
    const [before, listing] = await Promise.all([this.#read(), hostCommand('')(['ip', ...INTERFACE_LIST_ARGS])])
    if (listing.status !== 0) return undefined
    const present = hostInterfaces(listing.stdout).addresses
    const links = outwardLinks(listing.stdout)
    const own = new Set([hostOf(listenAddress), hostOf(advertiseAddress), dataPathAddress])
    const places: Record<string, AddressPlace> = {}
    const replaced = new Map<string, string>()
    const lost: LostAddress[] = []
    for (const address of own) {
      const status = addressStatusOf(address, before[address], present, links)
      const place = status.kind === 'here' ? status.place : before[address]
      if (place) places[address] = place
      if (status.kind === 'replaced') replaced.set(address, status.by)
      if (status.kind === 'gone') lost.push({ address, device: status.device })
    }
    if (!isDeepStrictEqual(places, before)) await this.#write(places)
    const host = (address: string): string => replaced.get(address) ?? address
    const withPort = (address: string): string => joinHostPort(host(hostOf(address)), portOf(address))
    const next = {
      listenAddress: withPort(listenAddress),
      advertiseAddress: withPort(advertiseAddress),
      dataPathAddress: host(dataPathAddress),
    }
    return { next: replaced.size > 0 ? next : undefined, lost }
  }

  /** An unreadable file counts as missing: `look` writes it again from the machine's addresses. */
  async #read(): Promise<Places> {
    const value = (await readJson(this.#path).catch(() => undefined)) as
      | { readonly format?: number; readonly places?: Places }
      | null
      | undefined
    return (value?.format === FORMAT && value.places) || {}
  }

  /** Never throws: without the file the node still works, but may not be able to find the replacement of a lost address. */
  async #write(places: Places): Promise<void> {
    try {
      await writeFileDurably(this.#path, withChecksum(`${JSON.stringify({ format: FORMAT, places })}\n`), 0o600)
    } catch (error) {
      this.#options.log.warn({ reason: errorMessage(error) }, "could not save the devices of this node's addresses")
    }
  }
}
