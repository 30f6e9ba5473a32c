// The interface to the kernel's accounting of containers. KernelMeter reads the real files; the simulator has a meter of its own.

import type { ObservedContainer } from '../executor.ts'

/** What a container has used since its start. */
export interface Counters {
  readonly cpuSeconds: number
  readonly receivedBytes: number
  readonly sentBytes: number
}

export interface Reading extends Counters {
  readonly memoryBytes: number
}

export interface Gauge {
  /** how long the container had run when the gauge was made */
  readonly ageMs: number
  /** @throws like `Meter.gauge` */
  readonly read: () => Reading
}

export interface Meter {
  /** @throws CONTAINER_ENDED; any other error has a message for users that says why the container's files cannot be read */
  gauge(container: Pick<ObservedContainer, 'containerId' | 'pid'>): Gauge
}

export const NO_COUNTS: Counters = { cpuSeconds: 0, receivedBytes: 0, sentBytes: 0 }
