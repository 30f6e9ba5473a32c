// Standard output or error, opened only if a command does more than write texts. Opening one loads Node's streams, which takes a tenth
// of the time of a short command.

import { writeSync } from 'node:fs'

/** @param open returns `process.stdout` or `process.stderr`, whichever `fd` is */
export function lazyOutput<Stream extends NodeJS.WritableStream>(fd: number, open: () => Stream): Stream {
  // A console of Windows needs the stream, which converts the text.
  let stream: Stream | undefined = process.platform === 'win32' ? open() : undefined
  const opened = (): Stream => (stream ??= open())
  const write = (...args: Parameters<Stream['write']>): boolean => {
    const [text] = args
    if (stream || typeof text !== 'string' || args.length > 1) return Reflect.apply(opened().write, stream, args)
    const bytes = Buffer.from(text)
    const written = writtenAtOnce(fd, bytes)
    // The stream waits for a slow reader, and reports an error.
    return written === bytes.length || opened().write(bytes.subarray(written))
  }
  return new Proxy({} as Stream, {
    has: (_, key) => key in opened(),
    set: (_, key, value) => Reflect.set(opened(), key, value),
    getPrototypeOf: () => Reflect.getPrototypeOf(opened()),
    get: (_, key) => {
      if (key === 'write') return write
      const value: unknown = Reflect.get(opened(), key)
      return typeof value === 'function' ? value.bind(stream) : value
    },
  })
}

function writtenAtOnce(fd: number, bytes: Buffer): number {
  try {
    return writeSync(fd, bytes)
  } catch {
    return 0
  }
}
