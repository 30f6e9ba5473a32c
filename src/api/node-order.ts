// All orders that the leader gives to nodes, and all notes on their tunnels.

import type { FetchOrder } from './images/next-image.ts'
import type { ImageOrder } from './images/orders.ts'
import type { LinkNote, LinkOrder } from './links/orders.ts'
import type { VolumeNote, VolumeOrder } from './volumes/orders.ts'

/** A node that does not know an order fails it with STREAM_UNKNOWN. */
export type NodeOrder = VolumeOrder | ImageOrder | FetchOrder | LinkOrder

export type OrderNote = VolumeNote | LinkNote
