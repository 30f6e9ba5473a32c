// Common interface of the two WireGuard implementations: the kernel's and wireguard-go.

import type { DeviceChange, ObservedDevice } from './plan.ts'

export interface TunnelDriver {
  /** Resolves when the device exists and answers `observe`. An existing device with this name is removed first. */
  create(name: string, mtu: number): Promise<void>
  /** Reads the device's configuration; `undefined` if the device does not exist or does not answer. */
  observe(name: string): Promise<ObservedDevice | undefined>
  /** @throws {CodedError} WIREGUARD_REFUSED, WIREGUARD_SILENT */
  configure(name: string, changes: readonly DeviceChange[]): Promise<void>
  /** Removes the device. Does nothing if it does not exist. */
  remove(name: string): Promise<void>
}
