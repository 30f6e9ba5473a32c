// Divides the ingress network's subnet into one block of addresses for each node. Managers allocate addresses from these blocks, and every
// node routes packets by them, so both must calculate the same blocks.

import { addressCount, type Cidr, widthOf } from './cidr.ts'

/**
 * By default, a block has 8 bits, which are 256 addresses. In a large subnet, blocks are larger, as long as the subnet still has room for
 * 4,096 blocks. In a small subnet, blocks are smaller.
 */
const BLOCK_BITS = 8
const NODE_NUMBER_BITS = 12
const BLOCK_BITS_MIN = 4

export function blockBits(cidr: Cidr): number {
  const bits = widthOf(cidr.family) - cidr.prefix
  if (bits >= NODE_NUMBER_BITS + BLOCK_BITS) return Math.min(bits - NODE_NUMBER_BITS, 16)
  return Math.max(BLOCK_BITS_MIN, Math.min(BLOCK_BITS, bits - BLOCK_BITS))
}

/**
 * Returns the block of the node with this number; undefined if the subnet is too small. The second address of the block belongs to the node
 * itself: its containers use this address as their gateway, and other nodes send packets to it.
 */
export function blockOf(cidr: Cidr, number: number): Cidr | undefined {
  const bits = blockBits(cidr)
  const base = cidr.base + (BigInt(number) << BigInt(bits))
  if (base + (1n << BigInt(bits)) > cidr.base + addressCount(cidr)) return undefined
  return { family: cidr.family, base, prefix: widthOf(cidr.family) - bits }
}
