#!/usr/bin/env -S node --
// The installed command. It runs swarmctl.mjs with the code that V8 has compiled in earlier runs. Node's own compile cache would save
// little, because it is taken before a program runs, when V8 has compiled hardly any function. Nothing depends on the cache: whatever is
// wrong with it, the program only starts slower.
const fs = require('node:fs')
const { homedir } = require('node:os')
const { pathToFileURL } = require('node:url')
const { Script } = require('node:vm')
const { crc32 } = require('node:zlib')

/** A small cache loads sooner, but each takes about a megabyte. So only these commands have their own, and all others share one. */
const OWN_CACHE = ['compose', 'node', 'service', 'stack']
/** The kinds of runs that one cache learns. The limit is for typing errors. */
const MAX_LEARNED = 64
const GLOBAL_SWITCH = /^(?:-D|--debug|--tls|--tlsverify)$/

const program = `${__dirname}/swarmctl.mjs`
const [command = 'help', subcommand = ''] = commandWords(process.argv.slice(2))
const [cacheName, word] = OWN_CACHE.includes(command) ? [command, subcommand] : ['other', command]
const folder = attempt(cacheFolder)
const cacheFile = `${folder}/${cacheName}.v8`

const source = programAsFunction()
// V8 does not notice a damaged cache, nor one of another source of equal length. So the checksum of a cache begins with these.
const origin = crc32(source, crc32(`${process.version} ${process.arch}`))

const cache = folder && attempt(readCache)
const script = new Script(source.toString(), { filename: program, cachedData: cache?.code })
const learned = cache && !script.cachedDataRejected ? cache.learned : []
if (folder && learned.length < MAX_LEARNED) process.once('exit', learn)
script.runInThisContext()({ url: pathToFileURL(program).href, filename: program, dirname: __dirname })

/** A failure may have run little of the command, so it does not count for a success. It is learned too, because `status` may always fail. */
function learn(exitCode) {
  const run = exitCode === 0 ? word : `${word}!`
  if (!learned.includes(word) && !learned.includes(run)) attempt(() => writeCache([...learned, run]))
}

/** Only a script can have such a cache. So the module becomes a function, whose argument replaces its one `import.meta` (bundle.mjs). */
function programAsFunction() {
  const [head, tail] = ["(function (import_meta) { 'use strict' //", '\n})']
  const descriptor = attempt(() => fs.openSync(program)) ?? refuseCopy()
  // The file is read into its place, because each copy of it takes a millisecond.
  const bytes = Buffer.alloc(head.length + fs.fstatSync(descriptor).size + tail.length)
  const end = bytes.length - tail.length
  for (let at = head.length, read = 1; read > 0; at += read) read = fs.readSync(descriptor, bytes, at, end - at)
  fs.closeSync(descriptor)
  bytes.write(head)
  bytes.write(tail, end)
  bytes.write('import_meta', bytes.indexOf('import.meta'))
  return bytes
}

function refuseCopy() {
  console.error(`swarmctl: cannot read ${program}: if this command is a copy, make a link to the installed one instead`)
  process.exit(1)
}

/** Guesses the words that name the command. They only choose a cache, and any cache is right for any command. */
function commandWords(words) {
  const isValue = (before = '') => /^-(?:.|-[^=]+)$/.test(before) && !GLOBAL_SWITCH.test(before)
  return words.filter((word, at) => /^[a-z_][a-z_-]{0,30}$/.test(word) && !isValue(words[at - 1]))
}

/** V8 runs what it finds in the cache, so no other user may write there. */
function isPrivate({ uid, mode }) {
  return uid === process.geteuid() && (mode & 0o022) === 0
}

function attempt(step) {
  try {
    return step()
  } catch {
    return undefined
  }
}

function cacheFolder() {
  const { NODE_DISABLE_COMPILE_CACHE, NODE_COMPILE_CACHE } = process.env
  if (NODE_DISABLE_COMPILE_CACHE) return undefined
  if (NODE_COMPILE_CACHE) return `${NODE_COMPILE_CACHE}/swarmctl-${process.geteuid()}`
  return isPrivate(fs.statSync(homedir())) ? `${homedir()}/.cache/swarmctl` : undefined
}

/** A cache is V8's data, the runs that it has learned, their length in two bytes, and a checksum in four. */
function readCache() {
  const descriptor = fs.openSync(cacheFile, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK)
  try {
    if (!isPrivate(fs.fstatSync(descriptor))) return undefined
    const bytes = fs.readFileSync(descriptor)
    if (crc32(bytes.subarray(0, -4), origin) !== bytes.readUInt32BE(bytes.length - 4)) return undefined
    const codeLength = bytes.length - 6 - bytes.readUInt16BE(bytes.length - 6)
    return { code: bytes.subarray(0, codeLength), learned: bytes.subarray(codeLength, -6).toString().split(' ') }
  } finally {
    fs.closeSync(descriptor)
  }
}

/** Stores the functions of the old cache and those of this run. Other commands may read and write the file at the same time. */
function writeCache(runs) {
  // With one name for all writers, killed ones leave one draft at most. If they overlap, the checksum rejects the unfinished file.
  const draft = `${cacheFile}.draft`
  fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
  fs.rmSync(draft, { force: true })
  try {
    // This comes first, so that a read-only folder does not cost the time of `createCachedData`.
    const descriptor = fs.openSync(draft, 'wx', 0o600)
    const names = runs.join(' ')
    const bytes = Buffer.concat([script.createCachedData(), Buffer.from(names), Buffer.alloc(6)])
    bytes.writeUInt16BE(names.length, bytes.length - 6)
    bytes.writeUInt32BE(crc32(bytes.subarray(0, -4), origin), bytes.length - 4)
    fs.writeFileSync(descriptor, bytes)
    fs.renameSync(draft, cacheFile)
  } finally {
    fs.rmSync(draft, { force: true })
  }
}
