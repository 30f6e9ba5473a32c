// Checks a password against the older hashes of htpasswd: MD5-crypt (`$apr1$`, `$1$`) and SHA-1 (`{SHA}`).

import { hash, timingSafeEqual } from 'node:crypto'

const ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'
const ROUNDS = 1_000
/** MD5-crypt writes the bytes of its digest in these groups. */
const GROUPS: readonly (readonly number[])[] = [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5], [11]]
const NOTHING = Buffer.alloc(0)

export function matchesWeakHash(password: Buffer, known: string): boolean {
  const [, magic, salt] = /^(\$(?:apr)?1\$)([^$]*)\$/.exec(known) ?? []
  const found = magic && salt ? md5Crypt(password, magic, salt) : `{SHA}${hash('sha1', password, 'base64')}`
  return timingSafeEqual(hash('sha256', found, 'buffer'), hash('sha256', known, 'buffer'))
}

function md5Crypt(password: Buffer, magic: string, saltText: string): string {
  const md5 = (...parts: readonly Buffer[]): Buffer => hash('md5', Buffer.concat(parts), 'buffer')
  const salt = Buffer.from(saltText)
  const start = [password, Buffer.from(magic), salt, Buffer.alloc(password.length, md5(password, salt, password))]
  for (let bits = password.length; bits > 0; bits >>= 1)
    start.push(bits & 1 ? Buffer.alloc(1) : password.subarray(0, 1))
  let digest = md5(...start)
  for (let round = 0; round < ROUNDS; round++) {
    const [first, last] = round % 2 ? [password, digest] : [digest, password]
    digest = md5(first, round % 3 ? salt : NOTHING, round % 7 ? password : NOTHING, last)
  }
  const text = GROUPS.flatMap((group) => {
    const value = group.reduce((sum, at) => sum * 256 + digest[at]!, 0)
    return Array.from({ length: group.length + 1 }, (_, at) => ALPHABET[(value >> (6 * at)) & 63])
  })
  return `${magic}${saltText}$${text.join('')}`
}
