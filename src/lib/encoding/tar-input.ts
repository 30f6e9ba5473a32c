// The bytes of a tar stream, in pieces of the sizes that its reader needs.

export class TarInput {
  readonly #chunks: AsyncIterator<Buffer>
  #rest: Buffer = Buffer.alloc(0)
  #offset = 0

  constructor(chunks: AsyncIterator<Buffer>) {
    this.#chunks = chunks
  }

  get offset(): number {
    return this.#offset
  }

  /** The bytes that can be read without a wait for the stream. */
  get buffered(): Buffer {
    return this.#rest
  }

  /** The next bytes, which stay to be read. They are fewer only at the stream's end. */
  async peek(sizeBytes: number): Promise<Buffer> {
    const parts = this.#rest.length > 0 ? [this.#rest] : []
    for (let length = this.#rest.length; length < sizeBytes; ) {
      const next = await this.#chunks.next()
      if (next.done) break
      parts.push(next.value)
      length += next.value.length
    }
    this.#rest = parts.length === 1 ? parts[0]! : Buffer.concat(parts)
    return this.#rest.subarray(0, sizeBytes)
  }

  async some(mostBytes: number): Promise<Buffer> {
    if (this.#rest.length === 0 && (await this.peek(1)).length === 0) throw new Error('the archive is cut off')
    const taken = this.#rest.subarray(0, mostBytes)
    this.#rest = this.#rest.subarray(taken.length)
    this.#offset += taken.length
    return taken
  }

  async take(sizeBytes: number): Promise<Buffer> {
    const parts: Buffer[] = []
    for (const end = this.#offset + sizeBytes; this.#offset < end; ) parts.push(await this.some(end - this.#offset))
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
  }

  async *upTo(end: number): AsyncIterable<Buffer> {
    while (this.#offset < end) yield await this.some(end - this.#offset)
  }

  async *rest(): AsyncIterable<Buffer> {
    while ((await this.peek(1)).length > 0) yield await this.some(Number.POSITIVE_INFINITY)
  }

  /** A sender may still report a failure after the archive's end. */
  async drain(): Promise<void> {
    while (!(await this.#chunks.next()).done);
  }
}
