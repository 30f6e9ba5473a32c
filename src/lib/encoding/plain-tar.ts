// Turns an archive of `tar --format=posix --sparse` into one that every tar unpacks rightly, and back. BusyBox's tar knows no sparse entries,
// and takes only names from pax records, so it would read a size above 8 GiB or an id above 2097151 as 0.
// The sparse format is version 1.0 in GNU tar's manual, "Storing Sparse Files".

import { encodeName } from '../files/byte-names.ts'
import { quote } from '../go-text/fmt.ts'
import { type RawEntry, rewriteTar } from './rewrite-tar.ts'
import { BLOCK_BYTES, changedHeader, fitsHeader, type PaxRecords, paddingAfter } from './tar-header.ts'
import type { TarInput } from './tar-input.ts'

type Range = readonly [start: number, end: number]

/** A plain entry lists its holes in a pax comment, which every tar ignores. */
const HOLES = 'swarmctl.holes='
/** Only the largest holes are listed, because BusyBox and Go refuse more than 1 MiB of pax records. */
const MAX_HOLES = 20_000
const ZEROS = Buffer.alloc(256 * 1024)
const SPARSE = 'GNU.sparse.'

/** Writes out the zeros of holes. @throws {Error} if the archive is cut off, or has a damaged sparse entry */
export function plainTar(archive: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  return rewriteTar(archive, (entry, input) => {
    if (entry.records.get(`${SPARSE}major`)?.toString() === '1') return filled(entry, input)
    return fitsHeader(entry.header) ? undefined : withLargeNumbers(entry, input)
  })
}

/**
 * Gives the files of `plainTar` their holes back, so that they never take more disk space than the originals. Any other archive passes
 * as it is. @throws {Error} if the archive is cut off, or has data where it lists a hole
 */
export function sparseTar(archive: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  return rewriteTar(archive, (entry, input) => {
    const holes = listedHoles(entry)
    return holes && hollowed(entry, holes, input)
  })
}

async function* withLargeNumbers({ header, block, records }: RawEntry, input: TarInput): AsyncIterable<Buffer> {
  yield changedHeader(block, header, records)
  yield* input.upTo(input.offset + header.size + paddingAfter(header.size).length)
}

async function* filled({ header, block, records }: RawEntry, input: TarInput): AsyncIterable<Buffer> {
  const end = input.offset + header.size + paddingAfter(header.size).length
  const [path, size] = [records.get(`${SPARSE}name`), Number(records.get(`${SPARSE}realsize`)?.toString())]
  const data = await readMap(input, end)
  const storedBytes = data.reduce((sum, [start, stop]) => sum + stop - start + paddingAfter(stop - start).length, 0)
  if (!path || !areInOrder(data, size) || input.offset + storedBytes !== end) throw damaged(header.name)
  const largest = gapsBetween(data, size)
    .sort(([a, aEnd], [b, bEnd]) => bEnd - b - (aEnd - a))
    .slice(0, MAX_HOLES)
    .sort(([a], [b]) => a - b)
  const kept: PaxRecords = new Map([
    ...[...records].filter(([key]) => !key.startsWith(SPARSE)),
    ['path', path],
    ['comment', Buffer.from(HOLES + largest.join())],
  ])
  yield changedHeader(block, { ...header, size }, kept)
  let at = 0
  for (const [start, stop] of [...data, [size, size] as const]) {
    for (; at < start; at += ZEROS.length) yield ZEROS.subarray(0, start - at)
    yield* input.upTo(input.offset + stop - start)
    await input.take(paddingAfter(stop - start).length)
    at = stop
  }
  yield paddingAfter(size)
}

/** The map has a number on each line: the count of ranges, and then the offset and length of each. */
async function readMap(input: TarInput, end: number): Promise<readonly Range[]> {
  const numbers: number[] = []
  const isWhole = (): boolean => numbers.length > 2 * (numbers[0] ?? 0)
  for (let begun = ''; !isWhole() && input.offset < end; ) {
    const lines = (begun + (await input.take(BLOCK_BYTES)).toString('latin1')).split('\n')
    begun = lines.pop()!
    numbers.push(...lines.map(Number))
  }
  return pairsOf(numbers.slice(1)).map(([start, length]) => [start, start + length])
}

function listedHoles({ header, records }: RawEntry): readonly Range[] | undefined {
  const comment = records.get('comment')?.toString('latin1')
  if (!comment?.startsWith(HOLES) || header.type !== 'file' || records.has(`${SPARSE}major`)) return undefined
  const holes = pairsOf(comment.slice(HOLES.length).split(',').map(Number))
  // GNU tar reads each range of data from whole blocks.
  const isAligned = holes.flat().every((offset) => offset % BLOCK_BYTES === 0 || offset === header.size)
  return holes.length > 0 && isAligned && areInOrder(holes, header.size) ? holes : undefined
}

async function* hollowed(entry: RawEntry, holes: readonly Range[], input: TarInput): AsyncIterable<Buffer> {
  const { header, block, records } = entry
  // The empty range at the end gives the file its length.
  const data: readonly Range[] = [...gapsBetween(holes, header.size), [header.size, header.size]]
  const map = Buffer.from(`${data.length}\n${data.map(([start, stop]) => `${start}\n${stop - start}\n`).join('')}`)
  const size = data.reduce((sum, [start, stop]) => sum + stop - start, map.length + paddingAfter(map.length).length)
  const added = { major: '1', minor: '0', name: header.name, realsize: String(header.size) }
  const all: PaxRecords = new Map([
    ...[...records].filter(([key]) => key !== 'comment'),
    ...Object.entries(added).map(([key, value]) => [SPARSE + key, encodeName(value)] as const),
  ])
  yield Buffer.concat([changedHeader(block, { ...header, size }, all), map, paddingAfter(map.length)])
  const base = input.offset
  for (const [start, stop] of data) {
    while (input.offset < base + start) {
      const piece = await input.some(Math.min(base + start - input.offset, ZEROS.length))
      if (!piece.equals(ZEROS.subarray(0, piece.length))) throw damaged(header.name)
    }
    yield* input.upTo(base + stop)
  }
  await input.take(paddingAfter(header.size).length)
  yield paddingAfter(size)
}

function gapsBetween(ranges: readonly Range[], size: number): Range[] {
  const gaps = [...ranges, [size] as const].map(([start], at): Range => [ranges[at - 1]?.[1] ?? 0, start])
  return gaps.filter(([start, end]) => start < end)
}

function areInOrder(ranges: readonly Range[], size: number): boolean {
  return [0, ...ranges.flat(), size].every(
    (offset, at, all) => Number.isSafeInteger(offset) && offset >= (all[at - 1] ?? 0),
  )
}

function pairsOf(numbers: readonly number[]): readonly Range[] {
  return Array.from({ length: numbers.length >> 1 }, (_, at) => [numbers[2 * at]!, numbers[2 * at + 1]!])
}

function damaged(name: string): Error {
  return new Error(`the file ${quote(name)} is damaged in the archive`)
}
