// Creates a tar archive (POSIX ustar), in memory or as a stream.

export interface TarFile {
  /** at most 100 ASCII characters */
  readonly name: string
  /** the content, in one piece or in several consecutive pieces */
  readonly data: Uint8Array | readonly Uint8Array[]
}

const BLOCK = 512

/** The files belong to root, and only their owner can read them. */
export function tarOf(files: readonly TarFile[], wallMs: number): Buffer {
  return Buffer.concat([...tarParts(files, wallMs)])
}

/** Yields the same archive as `tarOf`, but in pieces, so that large files are not copied. */
export function* tarParts(files: readonly TarFile[], wallMs: number): Iterable<Uint8Array> {
  for (const { name, data } of files) {
    const parts = data instanceof Uint8Array ? [data] : data
    const sizeBytes = parts.reduce((sum, { byteLength }) => sum + byteLength, 0)
    yield header(name, sizeBytes, wallMs)
    yield* parts
    yield padding(sizeBytes)
  }
  yield Buffer.alloc(2 * BLOCK)
}

/** One file of an archive that `tarParts` ends. `data` must have exactly `sizeBytes`. */
export async function* streamedFile(
  name: string,
  sizeBytes: number,
  data: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncIterable<Uint8Array> {
  yield header(name, sizeBytes, 0)
  yield* data
  yield padding(sizeBytes)
}

const padding = (sizeBytes: number): Buffer => Buffer.alloc((BLOCK - (sizeBytes % BLOCK)) % BLOCK)

function header(name: string, sizeBytes: number, wallMs: number): Buffer {
  const block = Buffer.alloc(BLOCK)
  const octal = (value: number, at: number, length: number): void => {
    block.write(`${value.toString(8).padStart(length - 1, '0')}\0`, at, 'ascii')
  }
  block.write(name, 0, 100, 'ascii')
  octal(0o600, 100, 8)
  octal(0, 108, 8)
  octal(0, 116, 8)
  if (sizeBytes < 8 ** 11) octal(sizeBytes, 124, 12)
  else {
    // GNU's binary form, for 8 GiB and more
    block[124] = 0x80
    block.writeBigUInt64BE(BigInt(sizeBytes), 128)
  }
  octal(Math.floor(wallMs / 1000), 136, 12)
  block.write(' '.repeat(8), 148, 'ascii') // the checksum is computed with spaces in its own field
  block.write('0', 156, 'ascii')
  block.write('ustar\x0000', 257, 'ascii')
  const sum = block.reduce((total, byte) => total + byte, 0)
  block.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148, 'ascii')
  return block
}
