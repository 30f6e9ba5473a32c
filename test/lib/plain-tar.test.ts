// Archives of GNU tar, as BusyBox's tar and GNU's unpack them after `plainTar` and `sparseTar`.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import t from 'tap'
import { plainTar, sparseTar } from '../../src/lib/encoding/plain-tar.ts'
import { soakTest } from '../support/soak.ts'

const FILL = `long=$(printf 'n%.0s' {1..150}); mkdir $long
  echo a >wal; truncate -s 1M wal; ln wal wal2; truncate -s 70001 void; truncate -s 300000 tail; echo end >>tail
  for at in $(seq 0 2 200); do echo $at | dd of=$long/$long bs=4096 seek=$at conv=notrunc status=none; done
  ln $long/$long $long/z; ln -s $long/$long link; cp --sparse=always wal $'Z\\xfcrich\\n'; cp --sparse=always wal Genève
  head -c 100000 /dev/zero >zeros; mkfifo fifo; touch -d 1960-01-01 old`
/** BusyBox gives a symbolic link no time. */
const CONTENT = `find . -type l -printf '%p %l\\n' -o ! -type d -printf '%p %y %m %n %s %Ts\\n' | sort | cat -v
  find . -type f -exec cksum {} + | sort | cat -v`
const HOLES = `sync -f .; find . -type f -printf '%p %b %T@\\n' | sort | cat -v`
const CREATE = 'tar --create --format=posix --sparse --numeric-owner --file=-'
const BUSYBOX = { skip: spawnSync('busybox', ['true']).status !== 0 && 'busybox is not installed' }

const root = mkdtempSync(join(tmpdir(), 'plain-tar-'))
t.teardown(() => rmSync(root, { recursive: true }))
const folder = (): string => mkdtempSync(join(root, 'x'))
const source = folder()
shell(source, FILL)
const sparse = shell(source, `${CREATE} .`)

function shell(cwd: string, script: string, input: Buffer = Buffer.alloc(0)): Buffer {
  return execFileSync('bash', ['-ec', script], {
    cwd,
    input,
    env: { PATH: process.env.PATH },
    stdio: 'pipe',
    maxBuffer: 2 ** 26,
  })
}

function through(rewrite: typeof plainTar, archive: Buffer, chunkBytes = 65_536): Promise<Buffer> {
  const count = Math.ceil(archive.length / chunkBytes)
  const chunks = Array.from({ length: count }, (_, at) => archive.subarray(at * chunkBytes, (at + 1) * chunkBytes))
  return buffer(rewrite(Readable.from(chunks)))
}

function unpacked(tar: string, archive: Buffer, description: string): string {
  return String(shell(folder(), `${tar} -xpf -; ${description}`, archive))
}

t.test("BusyBox's tar and GNU's unpack the same files", BUSYBOX, async (t) => {
  const plain = await through(plainTar, sparse)
  for (const tar of ['busybox tar', 'tar']) t.equal(unpacked(tar, plain, CONTENT), String(shell(source, CONTENT)), tar)
  t.ok(plain.equals(await through(plainTar, sparse, 333)), 'chunks may end anywhere')
})

t.test("BusyBox's tar reads large ids", BUSYBOX, async (t) => {
  const plain = await through(plainTar, shell(source, `${CREATE} --owner=:2000000000 --group=:2097152 wal zeros`))
  for (const tar of ['busybox tar', 'tar'])
    t.match(String(shell(root, `${tar} -tvf -`, plain)), /^(\S+ 2000000000\/2097152 .*\n){2}$/, tar)
})

t.test('the holes come back, and zeros that were written stay written', async (t) => {
  const again = await through(sparseTar, await through(plainTar, sparse), 777)
  t.equal(unpacked('tar', again, `${CONTENT}; ${HOLES}`), unpacked('tar', sparse, `${CONTENT}; ${HOLES}`))
  t.ok(again.length <= sparse.length + 10_240)
})

t.test('any other archive passes unchanged, and so does what is no archive', async (t) => {
  const others = ['gnu --sparse', 'gnu', 'posix', 'posix --sparse --sparse-version=0.1'].map((format) =>
    shell(source, `tar -cf - --format=${format} .`),
  )
  for (const archive of [sparse, ...others, Buffer.from('text'), Buffer.alloc(5_000, 'x')])
    t.ok(archive.equals(await through(sparseTar, archive)))
})

t.test('data in a listed hole, and an archive that ends within a file, are errors', async (t) => {
  const plain = await through(plainTar, shell(source, `${CREATE} wal`))
  await t.rejects(through(sparseTar, plain.subarray(0, 500_000)), /cut off/)
  await t.rejects(through(sparseTar, plain.fill(1, 500_000, 500_001)), /the file "wal" is damaged/)
})

soakTest("BusyBox's tar finds the end of a file above 8 GiB, and the file gets its hole back", async (t) => {
  const large = folder()
  const archive = shell(large, `truncate -s 8G a; echo end >>a; echo next >b; ${CREATE} a b`)
  const busybox = spawn('busybox', ['tar', '-tvf', '-'])
  const [listing] = await Promise.all([
    text(busybox.stdout),
    pipeline(plainTar(Readable.from([archive])), busybox.stdin),
  ])
  t.match(listing, / 8589934596 .* a\n.* 5 .* b\n$/)
  const again = await buffer(sparseTar(plainTar(Readable.from([archive]))))
  t.equal(unpacked('tar', again, 'stat -c %s a; tail -c 4 a; cat b'), '8589934596\nend\nnext\n')
})
