// Loaded before the bundled swarmctl, this gives it the paths of Windows. The drives C: and D: are folders of WINDOWS_DRIVES, and so is
// the place of named pipes. A path that is right only on Linux leads nowhere.

import fs from 'node:fs'
import { createRequire } from 'node:module'
import net from 'node:net'
import { posix, win32 } from 'node:path'

type Functions = Record<string, (...args: unknown[]) => unknown>

const { WINDOWS_DRIVES: drives = '', WINDOWS_FOLDER: folder = '' } = process.env

function onLinux(path: unknown): unknown {
  if (typeof path !== 'string' && !Buffer.isBuffer(path)) return path
  // Some functions of fs call others.
  if (String(path).startsWith(drives)) return path
  const whole = win32.resolve(folder, String(path)).replace(/^\\\\\.\\/, '')
  return posix.join(
    drives,
    whole.replace(/^([a-z]):/i, (_, drive: string) => drive.toUpperCase()).replaceAll('\\', '/'),
  )
}

function onWindows(path: unknown): string {
  return win32.normalize(`${String(path).slice(drives.length + 1)}/`.replace(/^./, '$&:')).replace(/(?<!:)\\$/, '')
}

function translate(
  owner: object,
  names: readonly string[],
  answer: (value: unknown) => unknown = (value) => value,
): void {
  for (const name of names) {
    const original = (owner as Functions)[name]!
    Object.assign(owner, { [name]: (path: unknown, ...rest: unknown[]) => answer(original(onLinux(path), ...rest)) })
  }
}

/** Windows has no owners, and no right to execute. */
function withoutRights(stats: unknown): unknown {
  if (!(stats instanceof fs.Stats)) return stats
  return Object.assign(stats, { mode: (stats.mode & ~0o777) | 0o666, uid: 0, gid: 0 })
}

const realpath = fs.realpathSync.native
const realOnWindows = (path: string): string => onWindows(realpath(onLinux(path) as string))
const native = (path: string, encoding?: string): string | Buffer =>
  encoding === 'buffer' ? Buffer.from(realOnWindows(path)) : realOnWindows(path)
Object.assign(fs, { realpathSync: Object.assign((path: string) => realOnWindows(path), { native }) })
translate(fs, ['accessSync', 'existsSync', 'mkdirSync', 'openSync', 'readFileSync', 'readdirSync', 'watch'])
translate(fs, ['lstatSync', 'statSync'], withoutRights)
translate(fs, ['readlinkSync'], (target) => {
  const text = String(target).replaceAll('/', '\\')
  return Buffer.isBuffer(target) ? Buffer.from(text) : text
})

const connect = net.Socket.prototype.connect as (this: net.Socket, ...args: unknown[]) => net.Socket
Object.assign(net.Socket.prototype, {
  connect(this: net.Socket, ...args: unknown[]): net.Socket {
    const [options] = args.flat() as [{ path?: unknown }]
    if (options.path) options.path = onLinux(options.path)
    return connect.apply(this, args)
  },
})

const modules = createRequire(import.meta.url)('node:module') as { prototype: { require(name: string): unknown } }
const load = modules.prototype.require
modules.prototype.require = function (name) {
  return name === 'node:path' || name === 'path' ? win32 : load.call(this, name)
}
Object.defineProperty(process, 'platform', { value: 'win32' })
process.cwd = () => folder
