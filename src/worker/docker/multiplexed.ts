// The frames of the engine's log streams. A frame has one byte for the stream (1 stdout, 2 stderr), three zero bytes, the length in four
// bytes, and the content.

/** Wraps the raw output of a terminal as one stdout frame. */
export function asMultiplexed(bytes: Uint8Array): Uint8Array {
  const frame = Buffer.alloc(8 + bytes.length)
  frame.writeUInt8(1, 0)
  frame.writeUInt32BE(bytes.length, 4)
  frame.set(bytes, 8)
  return frame
}

/** The contents of the frames, of all streams. A large frame comes in pieces. */
export async function* payloadsOf(frames: AsyncIterable<Uint8Array>): AsyncIterable<Buffer> {
  let rest: Buffer = Buffer.alloc(0)
  let leftBytes = 0
  for await (const chunk of frames) {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= (leftBytes === 0 ? 8 : 1)) {
      const piece = rest.subarray(0, leftBytes === 0 ? 8 : leftBytes)
      rest = rest.subarray(piece.length)
      if (leftBytes === 0) leftBytes = piece.readUInt32BE(4)
      else {
        leftBytes -= piece.length
        yield piece
      }
    }
  }
}
