// The interface to the kernel's accounting of containers. KernelMeter reads the real files; the simulator has a meter of its own.

import type { ObservedContainer } from '../executor.ts'

/** Amounts that only grow while a container runs. */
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
  read(): Reading
}

export interface Meter {
  /** @throws an error with a reason for users if the container has ended, or its files are out of reach */
  gauge(container: Pick<ObservedContainer, 'containerId' | 'pid'>): Gauge
}

export const NO_COUNTS: Counters = { cpuSeconds: 0, receivedBytes: 0, sentBytes: 0 }
