// Passes a tar stream on, with some of its entries replaced. It judges nothing: from the first block that is no header of a known kind, all
// bytes pass as they are, so the tar that unpacks the stream decides what is damaged.

import { Readable } from 'node:stream'
import { BufferCollector } from '../process/buffer-collector.ts'
import {
  BLOCK_BYTES,
  decodeHeader,
  decodeRecords,
  fieldsOf,
  type PaxRecords,
  paddingAfter,
  type TarHeader,
} from './tar-header.ts'
import { TarInput } from './tar-input.ts'

export interface RawEntry {
  /** with the fields of `records` */
  readonly header: TarHeader
  readonly block: Buffer
  readonly records: PaxRecords
}

/** Returns the bytes of another entry, and reads the body with its padding for them; or undefined to keep the entry. */
export type Rewrite = (entry: RawEntry, input: TarInput) => AsyncIterable<Buffer> | undefined

const MAX_PAX_BYTES = 64 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

/** @throws {Error} if the archive ends within an entry */
export async function* rewriteTar(archive: AsyncIterable<Buffer>, rewrite: Rewrite): AsyncIterable<Buffer> {
  const chunks = archive[Symbol.asyncIterator]()
  const input = new TarInput(chunks)
  const garbage = new BufferCollector()
  let [held, heldBytes] = [[] as Buffer[], 0]
  try {
    // A write for each header would cost more than the copy that joins them.
    for await (const piece of pieces(input, rewrite)) {
      held.push(piece)
      heldBytes += piece.length
      if (heldBytes < CHUNK_BYTES && !input.isEmpty) continue
      yield held.length === 1 ? piece : Buffer.concat(held)
      garbage.count(heldBytes)
      ;[held, heldBytes] = [[], 0]
    }
    if (heldBytes > 0) yield Buffer.concat(held)
  } finally {
    await chunks.return?.()
  }
}

/** @param head the first bytes of an archive @returns undefined if they do not hold the entry's headers */
export async function firstEntry(head: Buffer): Promise<RawEntry | undefined> {
  let first: RawEntry | undefined
  const input = new TarInput(Readable.from([head])[Symbol.asyncIterator]())
  await pieces(input, (entry): undefined => {
    first = entry
  })
    .next()
    .catch(() => undefined)
  return first
}

async function* pieces(input: TarInput, rewrite: Rewrite): AsyncGenerator<Buffer> {
  for (;;) {
    let own = await nextHeader(input)
    let pax: Buffer = Buffer.alloc(0)
    let records: PaxRecords | undefined = new Map()
    if (own?.type === 'pax' && own.size <= MAX_PAX_BYTES) {
      const { size } = own
      pax = await input.take(BLOCK_BYTES + size + paddingAfter(size).length)
      records = unlessDamaged(() => decodeRecords(pax.subarray(BLOCK_BYTES, BLOCK_BYTES + size)))
      own = await nextHeader(input)
    }
    const header = own && records && unlessDamaged(() => ({ ...own, ...fieldsOf(records) }))
    if (!header || !records || (header.type !== 'file' && header.size > 0)) {
      yield pax
      return yield* input.rest()
    }
    const block = await input.take(BLOCK_BYTES)
    const other = rewrite({ header, block, records }, input)
    if (other) {
      yield* other
      continue
    }
    yield Buffer.concat([pax, block])
    const end = input.offset + header.size + paddingAfter(header.size).length
    while (input.offset < end) yield await input.some(end - input.offset)
  }
}

async function nextHeader(input: TarInput): Promise<TarHeader | undefined> {
  const block = await input.peek(BLOCK_BYTES)
  return block.length < BLOCK_BYTES ? undefined : unlessDamaged(() => decodeHeader(block))
}

function unlessDamaged<T>(decode: () => T): T | undefined {
  try {
    return decode()
  } catch {
    return undefined
  }
}
