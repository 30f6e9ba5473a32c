// The header of a file in a tar archive: POSIX's ustar and pax. Names are those of byte-names.ts, which the package tar-stream would garble.

import { decodeName, encodeName } from '../files/byte-names.ts'

export const BLOCK_BYTES = 512
export const END_OF_ARCHIVE: Buffer = Buffer.alloc(2 * BLOCK_BYTES)

const FLAGS = {
  file: '0',
  link: '1',
  symlink: '2',
  directory: '5',
  fifo: '6',
  pax: 'x',
  'long-name': 'L',
  'long-link': 'K',
} as const
type Flagged = keyof typeof FLAGS

export interface TarHeader {
  readonly name: string
  /** `link` is a hard link. `pax`, and GNU's `long-name` and `long-link`, hold fields of the entry that follows. */
  readonly type: Flagged | 'other'
  readonly linkname: string
  readonly mode: number
  readonly uid: number
  readonly gid: number
  /** in bytes */
  readonly size: number
  /** in seconds */
  readonly mtime: number
}

export type WrittenHeader = TarHeader & { readonly type: Flagged }

/** Keys have one character for each byte. */
export type PaxRecords = ReadonlyMap<string, Buffer>

type Field = readonly [offset: number, length: number]

const NUMBERS = { mode: [100, 8], uid: [108, 8], gid: [116, 8], size: [124, 12], mtime: [136, 12] } as const
const NUMBER_KEYS = Object.keys(NUMBERS) as readonly (keyof typeof NUMBERS)[]
const NAME: Field = [0, 100]
const CHECKSUM: Field = [148, 8]
const FLAG_AT = 156
const LINKNAME: Field = [157, 100]
const MAGIC: Field = [257, 8]
const OWNER_NAMES: readonly Field[] = [
  [265, 32],
  [297, 32],
]
const PREFIX: Field = [345, 155]
const USTAR = 'ustar\x0000'
const TYPES = new Map(Object.entries(FLAGS).map(([type, flag]) => [flag.charCodeAt(0), type as Flagged]))

/** One block. What does not fit into it stands in a pax entry before it. */
export function encodeHeader(header: WrittenHeader): Buffer {
  const block = Buffer.allocUnsafe(BLOCK_BYTES).fill(0)
  const records: Buffer[] = []
  for (const [key, text, [offset, length]] of [
    ['path', header.name, NAME],
    ['linkpath', header.linkname, LINKNAME],
  ] as const) {
    const bytes = encodeName(text)
    if (bytes.copy(block, offset, 0, length) < bytes.length) records.push(paxRecord(key, bytes))
  }
  for (const key of NUMBER_KEYS) {
    const fits = isOctal(header[key], NUMBERS[key])
    writeNumber(block, NUMBERS[key], fits ? header[key] : 0)
    if (!fits) records.push(paxRecord(key, Buffer.from(String(header[key]))))
  }
  block[FLAG_AT] = FLAGS[header.type].charCodeAt(0)
  block.write(USTAR, MAGIC[0], 'latin1')
  writeNumber(block, CHECKSUM, checksumOf(block))
  return withRecords(records, block)
}

/** Whether all numbers fit into a block as octal digits. */
export function fitsHeader(header: TarHeader): boolean {
  return NUMBER_KEYS.every((key) => isOctal(header[key], NUMBERS[key]))
}

/**
 * A pax entry with the records, and a copy of the block with the header's numbers and the name of the record `path`. A number that does
 * not fit stands in the block in GNU's binary form, for a reader that ignores its record.
 */
export function changedHeader(original: Buffer, header: TarHeader, records: PaxRecords): Buffer {
  const block = Buffer.from(original)
  const path = records.get('path')
  if (path) {
    for (const [offset, length] of [NAME, PREFIX]) block.fill(0, offset, offset + length)
    path.copy(block, NAME[0], 0, NAME[1])
  }
  for (const key of NUMBER_KEYS) writeNumber(block, NUMBERS[key], Math.floor(header[key]))
  writeNumber(block, CHECKSUM, checksumOf(block))
  const all = new Map(records)
  if (isOctal(header.size, NUMBERS.size)) all.delete('size')
  else all.set('size', Buffer.from(String(header.size)))
  return withRecords(
    [...all].map(([key, value]) => paxRecord(key, value)),
    block,
  )
}

function withRecords(records: readonly Buffer[], block: Buffer): Buffer {
  if (records.length === 0) return block
  const body = Buffer.concat(records)
  const pax = { name: 'PaxHeader', type: 'pax', linkname: '', mode: 0, uid: 0, gid: 0, mtime: 0 } as const
  return Buffer.concat([encodeHeader({ ...pax, size: body.length }), body, paddingAfter(body.length), block])
}

/** Whether the block has the name of a user or a group beside their numbers. */
export function namesOwner(block: Buffer): boolean {
  return OWNER_NAMES.some((field) => readText(block, field) !== '')
}

/** The zeros that fill the last block of a body. */
export function paddingAfter(sizeBytes: number): Buffer {
  return END_OF_ARCHIVE.subarray(0, (BLOCK_BYTES - (sizeBytes % BLOCK_BYTES)) % BLOCK_BYTES)
}

/** @returns undefined for a block of zeros, which ends an archive @throws {Error} if the block is damaged */
export function decodeHeader(block: Buffer): TarHeader | undefined {
  if (block[CHECKSUM[0]] === 0 && block.equals(END_OF_ARCHIVE.subarray(BLOCK_BYTES))) return undefined
  if (readNumber(block, CHECKSUM) !== checksumOf(block)) throw damaged()
  const hasPrefix = block[PREFIX[0]] !== 0 && block.toString('latin1', MAGIC[0], MAGIC[0] + MAGIC[1]) === USTAR
  const prefix = hasPrefix ? readText(block, PREFIX) : ''
  return checked({
    name: (prefix && `${prefix}/`) + readText(block, NAME),
    type: block[FLAG_AT] === 0 ? 'file' : (TYPES.get(block[FLAG_AT]!) ?? 'other'),
    linkname: readText(block, LINKNAME),
    mode: readNumber(block, NUMBERS.mode),
    uid: readNumber(block, NUMBERS.uid),
    gid: readNumber(block, NUMBERS.gid),
    size: readNumber(block, NUMBERS.size),
    mtime: readNumber(block, NUMBERS.mtime),
  })
}

/** What the body of such an entry says about the entry that follows. @throws {Error} if it is damaged */
export function decodeExtension(type: 'pax' | 'long-name' | 'long-link', body: Buffer): Partial<TarHeader> {
  if (type !== 'pax') return { [type === 'long-name' ? 'name' : 'linkname']: readText(body, [0, body.length]) }
  return fieldsOf(decodeRecords(body))
}

/** @throws {Error} if the body of the pax entry is damaged */
export function decodeRecords(body: Buffer): PaxRecords {
  const records = new Map<string, Buffer>()
  for (let at = 0; at < body.length; ) {
    const [space, equals] = [body.indexOf(0x20, at), body.indexOf(0x3d, at)]
    const end = at + Number(body.toString('latin1', at, space))
    if (!(space > at && space < equals && equals < end && body[end - 1] === 0x0a)) throw damaged()
    records.set(body.toString('latin1', space + 1, equals), body.subarray(equals + 1, end - 1))
    at = end
  }
  return records
}

/** @throws {Error} if a number is damaged */
export function fieldsOf(records: PaxRecords): Partial<TarHeader> {
  const fields: { -readonly [Key in keyof TarHeader]?: TarHeader[Key] } = {}
  for (const [key, value] of records) {
    if (key === 'path') fields.name = decodeName(value)
    else if (key === 'linkpath') fields.linkname = decodeName(value)
    else if (key === 'uid' || key === 'gid' || key === 'size' || key === 'mtime') fields[key] = Number(value.toString())
  }
  return checked(fields)
}

function checked<Fields extends Partial<TarHeader>>(fields: Fields): Fields {
  const { size = 0 } = fields
  if (Number.isSafeInteger(size) && size >= 0 && NUMBER_KEYS.every((key) => Number.isFinite(fields[key] ?? 0)))
    return fields
  throw damaged()
}

/** A record begins with its length, which counts its own digits too. */
function paxRecord(key: string, value: Buffer): Buffer {
  const rest = ` ${key}=\n`.length + value.length
  const length = rest + String(rest + String(rest).length).length
  return Buffer.concat([Buffer.from(`${length} ${key}=`, 'latin1'), value, Buffer.from('\n')])
}

/** The checksum's own field counts as spaces. */
function checksumOf(block: Buffer): number {
  const [offset, length] = CHECKSUM
  let sum = 0x20 * length
  for (let at = 0; at < offset; at++) sum += block[at]!
  for (let at = offset + length; at < BLOCK_BYTES; at++) sum += block[at]!
  return sum
}

function isOctal(value: number, [, length]: Field): boolean {
  return value >= 0 && value < 8 ** (length - 1)
}

function writeNumber(block: Buffer, field: Field, value: number): void {
  const [offset, length] = field
  if (isOctal(value, field)) block.write(`${value.toString(8).padStart(length - 1, '0')}\0`, offset, 'latin1')
  else
    block.write(
      (BigInt.asUintN(8 * length, BigInt(value)) | (1n << BigInt(8 * length - 1))).toString(16),
      offset,
      'hex',
    )
}

/** Octal digits or, if the first bit is set, GNU's binary number. */
function readNumber(block: Buffer, field: Field): number {
  let at = field[0]
  const end = at + field[1]
  if (block[at]! >= 0x80) return Number(BigInt.asIntN(8 * field[1] - 1, BigInt(`0x${block.toString('hex', at, end)}`)))
  // parseInt would need a string for each of a header's six numbers, which is slow.
  let value = 0
  while (at < end && block[at] === 0x20) at++
  for (; at < end && block[at]! >= 0x30 && block[at]! <= 0x37; at++) value = 8 * value + block[at]! - 0x30
  return value
}

function readText(block: Buffer, [offset, length]: Field): string {
  if (block[offset] === 0) return ''
  const field = block.subarray(offset, offset + length)
  const end = field.indexOf(0)
  return decodeName(end < 0 ? field : field.subarray(0, end))
}

function damaged(): Error {
  return new Error('the archive is damaged')
}
