// The code at the top of a bundled program (bundle-program.mjs). These functions are copied there as text, so they use only their arguments.

/**
 * Runs the part "./main.cjs". A part is a CommonJS module that requires others by their names.
 * @param bundle `places` is JSON with the start, the end and the packing of each part in the text of the function `parts`
 * @param openCache `codeCache`, if the program has one
 */
export function start({ id, places, parts }, meta, openCache) {
  // Node would print the line of source that threw, and a line of this file has up to a megabyte.
  process.on('uncaughtException', (error) => {
    const program = process.getBuiltinModule('node:path').basename(meta.filename, '.mjs')
    const lines = String(error?.stack ?? error).split('\n', 20)
    const text = `${program}: internal error: ${lines.map((line) => line.slice(0, 300)).join('\n')}\n`
    try {
      process.getBuiltinModule('node:fs').writeSync(2, text)
    } finally {
      process.exit(1)
    }
  })
  let table
  const sourceOf = (name) => {
    table ??= JSON.parse(places)
    const [from, to, isPacked] = table[name]
    const text = String(parts).slice(from, to)
    if (!isPacked) return text.replaceAll('\n//', '\n')
    return process.getBuiltinModule('node:zlib').brotliDecompressSync(Buffer.from(text, 'base64')).toString()
  }
  const { Script } = process.getBuiltinModule('node:vm')
  const compile = (name, source, cachedData) => new Script(source, { filename: `${meta.filename}/${name}`, cachedData })
  const cache = openCache?.(meta.filename.replace(/(\.mjs)?$/, '.cache'), id)
  if (cache && process.argv[2] === '__cache') return cache.write(Object.keys(JSON.parse(places)), sourceOf, compile)

  const modules = new Map()
  const load = (name) => {
    if (name.startsWith('lazy:')) return new Proxy({}, { get: (_, key) => load(name.slice('lazy:'.length))[key] })
    if (!name.endsWith('.cjs'))
      return process.getBuiltinModule(name) ?? process.getBuiltinModule('node:module').createRequire(meta.url)(name)
    const known = modules.get(name)
    if (known) return known.exports
    const module = { exports: {} }
    modules.set(name, module)
    const cached = cache?.read(name)
    compile(name, cached?.source ?? sourceOf(name), cached?.code).runInThisContext()(module, module.exports, load, meta)
    return module.exports
  }
  load('./main.cjs')
}

/**
 * The whole of a launcher beside the program `name`.mjs. Node needs a tenth of a short command's time to read and skip the parts in that
 * file, and a valid cache has them all. A launcher is CommonJS, which Node starts faster than a module.
 */
export function launch(name, id, dirname, start, openCache) {
  const cache = openCache(`${dirname}/${name}.cache`, id)
  if (!cache.isValid || process.argv[2] === '__cache') return import(`./${name}.mjs`)
  const meta = {
    dirname,
    filename: `${dirname}/${name}.mjs`,
    get url() {
      return process.getBuiltinModule('node:url').pathToFileURL(this.filename).href
    },
  }
  return start({ id }, meta, () => cache)
}

/**
 * A file with the source and V8's bytecode of each part, so that a start neither unpacks nor compiles. No part runs while it is written,
 * so it holds nothing of that process. V8 runs bytecode unchecked: a file is ignored unless it is whole, was made by this program on
 * this Node.js, and can be changed only by root or this user.
 *
 * Format 1: a line with the key, the length of the table and that of the rest; the table, as JSON; the sources and codes.
 */
export function codeCache(path, id) {
  const fs = process.getBuiltinModule('node:fs')
  const LINE_BYTES = 256
  const key = () => `swarmctl-cache 1 ${id} ${process.version} ${process.arch} ${fs.statSync(process.execPath).size}`
  let file
  let table = {}
  let partsAt
  const bytes = (position, length) => {
    const buffer = Buffer.allocUnsafeSlow(length)
    if (fs.readvSync(file, [buffer], position) !== length) throw new Error(`${path} is truncated`)
    return buffer
  }
  try {
    // It stays open, because an upgrade may replace it while the program runs.
    file = fs.openSync(path, fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK)
    const { uid, mode, size } = fs.fstatSync(file)
    if ((uid === 0 || uid === process.geteuid()) && (mode & 0o022) === 0) {
      const [itsKey, tableBytes, partsBytes] = JSON.parse(bytes(0, LINE_BYTES).latin1Slice())
      partsAt = LINE_BYTES + tableBytes
      if (itsKey === key() && size === partsAt + partsBytes)
        table = JSON.parse(bytes(LINE_BYTES, tableBytes).latin1Slice())
    }
  } catch {
    // The program is only slower without it.
  }
  return {
    isValid: './main.cjs' in table,
    read(name) {
      if (!table[name]) return undefined
      const [at, sourceBytes, codeBytes] = table[name]
      try {
        const both = bytes(partsAt + at, sourceBytes + codeBytes)
        return { source: both.latin1Slice(codeBytes), code: both.subarray(0, codeBytes) }
      } catch {
        return undefined
      }
    },
    write(names, sourceOf, compile) {
      const { setFlagsFromString } = process.getBuiltinModule('node:v8')
      const sources = names.map(sourceOf)
      // V8 would compile a function only at its first call. It refuses code that was saved under other flags than the usual ones.
      setFlagsFromString('--no-lazy')
      const scripts = names.map((name, index) => compile(name, sources[index]))
      setFlagsFromString('--lazy')
      const pieces = []
      const places = {}
      let at = 0
      for (const [index, name] of names.entries()) {
        const [code, source] = [scripts[index].createCachedData(), Buffer.from(sources[index], 'latin1')]
        pieces.push(code, source)
        places[name] = [at, source.length, code.length]
        at += source.length + code.length
      }
      const tableText = JSON.stringify(places)
      const line = `${JSON.stringify([key(), tableText.length, at]).padEnd(LINE_BYTES - 1)}\n`
      const draft = `${path}.${process.pid}`
      try {
        fs.writeFileSync(draft, Buffer.concat([Buffer.from(line + tableText), ...pieces]), {
          flag: 'wx',
          mode: 0o644,
          flush: true,
        })
        fs.chmodSync(draft, 0o644)
        fs.renameSync(draft, path)
      } catch (error) {
        fs.rmSync(draft, { force: true })
        process.stderr.write(
          `swarmctl: cannot write ${path} (${error.code}): commands work without it, but start slower\n`,
        )
        process.exitCode = 1
      }
    },
  }
}
