// Checks that every program that tests, lab and bench start is on a bare Debian or installed by scripts/deps.sh, so that the tests do not
// depend on a developer's machine.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'

const ROOT = process.cwd()

/** The used programs from Debian's essential packages, and from those that apt needs. */
const BARE_DEBIAN = (
  'bash cat chmod cp diff dpkg-deb env find getent gpgv grep gzip kill ldd ln ls mkdir mkfifo perl prlimit rm rmdir script sed setpriv sh sleep stat stty sync ' +
  'tail taskset test timeout touch true umount unshare which xargs'
).split(' ')

/** Programs that tests start only in containers, whose images have them. */
const IN_IMAGES = ['nslookup', 'rabbitmqctl']
/** On the machines of lab/debian-lab.ts, and on its client. */
const IN_DEBIAN_LAB = ['chpasswd', 'reboot', 'swarmctl', 'systemctl']

const WORD = "'([a-z][a-z0-9.+-]*)'"
/** Prefixes that run a program in a namespace: `...inNetns(name), `. */
const SPREAD = String.raw`(?:\.\.\.[\w.!#?]+(?:\((?:[^()]|\([^()]*\))*\))?,\s*)`

/** The programs that a source file starts with their literal names. Programs in shell scripts are not found. */
function startedBy(source: string): readonly string[] {
  const imports = source.matchAll(/import \{([^}]*)\} from '(?:node:child_process|[./]*(?:lab\/)?run\.ts)'/g)
  const starters = [...imports].flatMap(([, names = '']) => names.match(/\b(?:run|must|exec\w*|spawn\w*)\b/g) ?? [])
  const patterns = [
    ...starters.map((name) => String.raw`(?<![.\w])${name}\(\s*\[?\s*${SPREAD}*${WORD}`),
    String.raw`\.(?:client|clientArgv|exec|execArgv|in|inNetwork)\(\s*\[?\s*${SPREAD}*${WORD}`,
    String.raw`\binNamespace\([\w.!]+,\s*${WORD}`,
    String.raw`\[\s*\.\.\.in(?:Netns|Host)\((?:[^()]|\([^()]*\))*\),\s*${WORD}`,
    String.raw`'netns', 'exec', [\w.]+, ${WORD}`,
  ]
  const found = patterns.flatMap((pattern) => [...source.matchAll(new RegExp(pattern, 'g'))])
  return [...new Set(found.map((match) => match[1] ?? ''))]
}

const sources = ['lab', 'bench', 'test'].flatMap((folder) =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && name !== 'programs.test.ts')
    .map((name) => join(folder, name)),
)
const deps = readFileSync(join(ROOT, 'scripts/deps.sh'), 'utf8')
const installed = [...deps.matchAll(/\b(?:need|have|command -v) ([a-z][\w.-]*)/g)].map((match) => match[1] ?? '')

t.test('every started program is installed', async (t) => {
  const known = new Set([...BARE_DEBIAN, ...IN_IMAGES, ...IN_DEBIAN_LAB, ...installed])
  const missing = sources.flatMap((file) =>
    startedBy(readFileSync(join(ROOT, file), 'utf8'))
      .filter((program) => !known.has(program))
      .map((program) => `${file} starts ${program}, which scripts/deps.sh does not install`),
  )
  t.same(missing, [])
})

t.test('the check recognizes each way to start a program', async (t) => {
  const code = `
    import { must, run } from '../lab/run.ts'
    import { spawn } from 'node:child_process'
    must(['one', 'x']); run([...inNetns(a), 'two']); spawn('three', []); host.exec(['four'])
    execFileSync('ip', ['netns', 'exec', name, 'five']); other('none')
    const [command = '', ...args] = [...inNetns(one!.netns), 'six', ...options]
  `
  t.same(startedBy(code).toSorted(), ['five', 'four', 'one', 'six', 'three', 'two'])
})
