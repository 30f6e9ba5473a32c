// Sends one text to a Unix socket and reads until the other side closes it. Loading and compiling node:net and node:http takes longer
// than all else that a short command does, so this file uses the handle below them. It is no public API: wherever it is in doubt, the
// caller is told to use node:http.

export interface Exchange {
  /** All bytes that arrived. undefined if the request should go through node:http, which also explains an error. */
  readonly received: Promise<Buffer | undefined>
  close(): void
}

interface Pipe {
  onread: (bytes: ArrayBuffer | undefined) => void
  connect(request: Request, path: string): number
  writeLatin1String(request: Request, text: string): number
  readStart(): number
  close(): void
}

interface Request {
  oncomplete: (status: number) => void
}

interface Bindings {
  (
    name: 'pipe_wrap',
  ): {
    readonly Pipe: new (type: number) => Pipe
    readonly PipeConnectWrap: new () => Request
    readonly constants: { readonly SOCKET: number }
  }
  (
    name: 'stream_wrap',
  ): {
    readonly WriteWrap: new () => Request
    readonly streamBaseState: Int32Array
    readonly kReadBytesOrError: number
    readonly kArrayBufferOffset: number
  }
}

const NEWEST_KNOWN_NODE = 24

export function hasBareSockets(): boolean {
  const { binding, permission } = process as { readonly binding?: Bindings; readonly permission?: unknown }
  // With --pending-deprecation, a function of another name stands in its place and prints a warning.
  const isPlain = binding?.name === 'binding' && permission === undefined
  return isPlain && process.platform === 'linux' && Number.parseInt(process.versions.node, 10) <= NEWEST_KNOWN_NODE
}

/**
 * Needs `hasBareSockets()`.
 * @param hear gets each piece that arrives; if it returns false, the exchange ends with undefined
 */
export function bareExchange(path: string, text: string, hear: (piece: Buffer) => boolean): Exchange {
  const { binding } = process as unknown as { readonly binding: Bindings }
  const { Pipe, PipeConnectWrap, constants } = binding('pipe_wrap')
  const { WriteWrap, streamBaseState, kReadBytesOrError, kArrayBufferOffset } = binding('stream_wrap')
  const pipe = new Pipe(constants.SOCKET)
  const received = new Promise<Buffer | undefined>((resolve) => {
    const pieces: Buffer[] = []
    const end = (bytes?: Buffer): void => {
      pipe.close()
      resolve(bytes)
    }
    const check = (status: number): void => {
      if (status < 0) end()
    }
    pipe.onread = (bytes) => {
      if (!bytes) return end(Buffer.concat(pieces))
      const piece = Buffer.from(bytes, streamBaseState[kArrayBufferOffset], streamBaseState[kReadBytesOrError])
      pieces.push(piece)
      if (!hear(piece)) end()
    }
    const [connecting, writing] = [new PipeConnectWrap(), new WriteWrap()]
    writing.oncomplete = check
    connecting.oncomplete = (status) => check(status || pipe.readStart() || pipe.writeLatin1String(writing, text))
    check(pipe.connect(connecting, path))
  })
  return { received, close: () => pipe.close() }
}
