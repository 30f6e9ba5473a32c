// Passes a tar stream on, with some of its entries replaced. It judges nothing: from the first block that is no header of a known kind, all
// bytes pass as they are, so the tar that unpacks the stream decides what is damaged.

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

/** Returns the bytes of another entry, or undefined to keep the entry. Only the iterator may read `input`: the body and its padding. */
export type Rewrite = (entry: RawEntry, input: TarInput) => AsyncIterable<Buffer> | undefined

/** `other` covers global pax headers, and GNU's incremental and old sparse entries. */
const WITH_BODY: ReadonlySet<TarHeader['type']> = new Set(['file', 'long-name', 'long-link', 'other'])
const MAX_PAX_BYTES = 64 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

/** @throws {Error} if the archive ends within an entry, or after one without the zeros that end it */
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
      if (heldBytes < CHUNK_BYTES && input.buffered.length > 0) continue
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
export function firstEntry(head: Buffer): RawEntry | undefined {
  return headersAt(head, 0).entry
}

async function* pieces(input: TarInput, rewrite: Rewrite): AsyncGenerator<Buffer> {
  // The entries that stay are passed on together, because a wait for each one is slow.
  let keptBytes = 0
  for (;;) {
    const { entry, sizeBytes } = headersAt(input.buffered, keptBytes)
    const other = entry && rewrite(entry, input)
    if (entry && !other) {
      keptBytes += sizeBytes + entry.header.size + paddingAfter(entry.header.size).length
      continue
    }
    const isWhole = keptBytes + sizeBytes <= input.buffered.length
    yield* input.upTo(input.offset + keptBytes)
    keptBytes = 0
    if (other) {
      await input.take(sizeBytes)
      yield* other
    } else if (isWhole) return yield* input.rest()
    else if ((await input.peek(sizeBytes)).length < sizeBytes) {
      const isNoArchive = input.offset === 0 && sizeBytes === BLOCK_BYTES
      return yield* isNoArchive ? input.rest() : input.upTo(input.offset + sizeBytes)
    }
  }
}

/** There is no entry if its headers need more bytes than there are, or are damaged or of an unknown kind. */
function headersAt(bytes: Buffer, start: number): { readonly entry?: RawEntry; readonly sizeBytes: number } {
  const first = headerAt(bytes, start)
  const isPax = first?.type === 'pax' && first.size <= MAX_PAX_BYTES
  const paxBytes = isPax ? BLOCK_BYTES + first.size + paddingAfter(first.size).length : 0
  const sizeBytes = paxBytes + BLOCK_BYTES
  const own = isPax ? headerAt(bytes, start + paxBytes) : first
  const body = bytes.subarray(start + BLOCK_BYTES, start + BLOCK_BYTES + (isPax ? first.size : 0))
  const records = own && unlessDamaged(() => decodeRecords(body))
  const header = own && records && unlessDamaged(() => ({ ...own, ...fieldsOf(records) }))
  if (!header || !records || (header.size > 0 && !WITH_BODY.has(header.type))) return { sizeBytes }
  return { entry: { header, block: bytes.subarray(start + paxBytes, start + sizeBytes), records }, sizeBytes }
}

function headerAt(bytes: Buffer, start: number): TarHeader | undefined {
  if (start + BLOCK_BYTES > bytes.length) return undefined
  return unlessDamaged(() => decodeHeader(bytes.subarray(start, start + BLOCK_BYTES)))
}

function unlessDamaged<T>(decode: () => T): T | undefined {
  try {
    return decode()
  } catch {
    return undefined
  }
}
