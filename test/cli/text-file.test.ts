// All options and files with text accept the encodings and line ends of other systems.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { parseEnvFile } from '../../src/cli/commands/service/values.ts'
import { readPem } from '../../src/cli/commands/swarm/flags.ts'
import { decodeText } from '../../src/cli/line/text-file.ts'
import { swarmctl } from './compose-run.ts'

const folder = mkdtempSync(join(tmpdir(), 'text-file-'))
t.teardown(() => rmSync(folder, { recursive: true }))

const littleEndian = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le')
const bigEndian = (text: string) => littleEndian(text).swap16()
const SAVED: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with its mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16, little endian': littleEndian,
  'UTF-16, big endian': bigEndian,
  'two files joined, each with its mark': (text) => Buffer.from(`\ufeff${text.replace('\n', '\n\ufeff')}`),
  'line ends of Windows': (text) => Buffer.from(text.replaceAll('\n', '\r\n')),
  'line ends of old Macs': (text) => Buffer.from(text.replaceAll('\n', '\r')),
  'no end of the last line': (text) => littleEndian(text.trimEnd()),
}
const REFUSED: Readonly<Record<string, readonly [(text: string) => Buffer, RegExp]>> = {
  'Windows-1252': [(text) => Buffer.from(text, 'latin1'), /:[2-6]:\d+: the text is not UTF-8: save the file as UTF-8/],
  'UTF-16 without its mark': [
    (text) => Buffer.from(text, 'utf16le'),
    /:1:2: the text is not UTF-8: save the file as UTF-8/,
  ],
  'UTF-32': [
    (text) =>
      Buffer.concat([...`\ufeff${text}`].map((char) => Buffer.from(Uint32Array.of(char.codePointAt(0)!).buffer))),
    /:1:1: the text is not UTF-8: save the file as UTF-8/,
  ],
}

/** The file that is saved in another encoding. Each contains the city's name once. */
const FILES: Readonly<Record<string, string>> = {
  'stack.yml': 'services:\n  web:\n    image: x\n    env_file: app.env\n    environment:\n      HOME_TOWN: Zürich\n',
  'included.yml': 'services:\n  db:\n    image: x\n    environment:\n      CITY: Zürich\n',
  'app.env': 'A=1\nCITY=Zürich\n',
  'labels.txt': 'a=1\ncity=Zürich\n',
  '.env': 'A=1\nCITY=Zürich\n',
}
const TOP = `include: [included.yml]
services:
  top: {image: x, env_file: app.env, label_file: labels.txt, hostname: "\${CITY}"}
`

async function config(changed: string, save: (text: string) => Buffer) {
  for (const [name, text] of Object.entries(FILES)) {
    writeFileSync(join(folder, name), name === changed ? save(text) : Buffer.from(text))
  }
  writeFileSync(join(folder, 'top.yml'), TOP)
  const words = ['stack', 'config', '-c', join(folder, 'top.yml'), '-c', join(folder, 'stack.yml')]
  return swarmctl(words, { HOME: folder })
}

t.test('the encoding of its files does not change a stack', async (t) => {
  const wanted = await config('', (text) => Buffer.from(text))
  t.equal(wanted.exitCode, 0, wanted.stderr)
  t.equal(wanted.stdout.match(/Zürich/g)?.length, 6)
  for (const name of Object.keys(FILES)) {
    for (const [how, save] of Object.entries(SAVED)) t.same(await config(name, save), wanted, `${name}: ${how}`)
    for (const [how, [save, says]] of Object.entries(REFUSED)) {
      const { exitCode, stderr } = await config(name, save)
      t.equal(exitCode, 1, `${name}: ${how}`)
      t.match(stderr, says)
      t.ok(stderr.includes(`${join(folder, name)}:`), stderr)
    }
  }
})

t.test('the encoding of an --env-file does not change its variables', async (t) => {
  const text = 'A=1\n\n# where\nCITY=Zürich\n'
  for (const [how, save] of Object.entries(SAVED)) {
    t.same(parseEnvFile('a.env', save(text), {}), ['A=1', 'CITY=Zürich'], how)
  }
  for (const [save, says] of Object.values(REFUSED)) t.throws(() => parseEnvFile('a.env', save(text), {}), says)
})

t.test('invalid UTF-8 is refused with its position', async (t) => {
  const refusal = (bytes: Buffer) => {
    try {
      return decodeText(bytes, 'a')
    } catch (error) {
      return (error as Error).message
    }
  }
  const at = (place: string) => `a:${place}: the text is not UTF-8: save the file as UTF-8`
  t.equal(refusal(Buffer.from('é: ü\r\nb: \x80', 'latin1')), at('1:1'))
  t.equal(refusal(Buffer.concat([Buffer.from('é\r'), Buffer.from('b: \x80 ', 'latin1')])), at('2:4'))
  t.equal(refusal(Buffer.from([0x61, 0x81])), at('1:2'))
  t.equal(refusal(Buffer.from([0xff, 0xfe, 0x61])), at('1:1'))
  t.equal(refusal(Buffer.from('a\nb\0')), at('2:2'))
  t.equal(refusal(Buffer.from('a\ufffd')), 'a\ufffd', 'the replacement character is valid text')
})

t.test('a stray byte in a comment is harmless, and the refusal names the line of one that is not', async (t) => {
  const latin1 = (text: string) => () => Buffer.from(text, 'latin1')
  const wanted = await config('', (text) => Buffer.from(text))
  const city = Buffer.from('Zürich').toString('latin1')
  for (const text of [`# für\nCITY=${city} # schön\n`, `CITY="${city}" # schön\n`]) {
    t.same(await config('.env', latin1(text)), wanted, text)
  }
  const refused = [
    ['.env', '# für\nCITY=a # schön\nB=ü\n', '3:3'],
    ['.env', '# für\nCITY="a\n# schön"\n', '3:6'],
    ['app.env', '# für\nA=1 # schön\n', '2:10'],
    ['stack.yml', '# für\nservices: # schön\n  web:\n    image: x\n    command: |\n      a\n      # schön\n', '7:12'],
  ] as const
  for (const [name, text, place] of refused) {
    t.match((await config(name, latin1(text))).stderr, `${name}:${place}: the text is not UTF-8`)
  }
})

t.test('the text around the blocks of a PEM file is a comment', async (t) => {
  const read = (text: string): string => {
    writeFileSync(join(folder, 'ca.pem'), Buffer.from(text, 'latin1'))
    return readPem(join(folder, 'ca.pem'))
  }
  const block = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
  t.match(read(`Zürich CA\n${block}für alle\n`), block)
  t.throws(() => read(`Zürich CA\n${block.replace('AAAA', 'AAüA')}`), /ca\.pem:3:3: the text is not UTF-8/)
  t.throws(() => read('0\x82'), /ca\.pem:1:2: the text is not UTF-8/)
})

t.test("a stray byte in a comment of a repository's credentials is harmless", async (t) => {
  const init = async (text: string): Promise<string> => {
    writeFileSync(join(folder, 's3.env'), text, 'latin1')
    const words = ['backup', 'init', 's3:store.test/b', '--env-file', join(folder, 's3.env')]
    return (await swarmctl(['-H', `unix://${folder}/none.sock`, ...words], { HOME: folder })).stderr
  }
  t.match(await init('# für\nAWS_ACCESS_KEY_ID="id" # schön\n'), /needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY/)
  t.match(await init('# für\nAWS_ACCESS_KEY_ID="a # schön"\n'), /s3\.env:2:27: the text is not UTF-8/)
})
