// Ctrl-C during "make test" and "make demo": they must end and leave nothing behind. It runs in a copy of the project with its own labs.

import { spawn } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { cgroupMounts } from '../../../lab/cgroups.ts'
import { buildImages } from '../../../lab/images.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { FILE_TIMEOUT_MS } from '../../e2e/support/shared-lab.ts'

t.setTimeout(FILE_TIMEOUT_MS)
mkdirSync(join(projectRoot, '.build'), { recursive: true })
const copy = mkdtempSync(join(projectRoot, '.build/int-'))
t.teardown(() => rmSync(copy, { recursive: true, force: true }))
for (const part of ['build', 'lab', 'scripts', 'package.json']) {
  cpSync(join(projectRoot, part), join(copy, part), { recursive: true })
}
for (const part of ['node_modules', 'dist', 'src', 'test', 'compose-examples']) {
  symlinkSync(join(projectRoot, part), join(copy, part))
}
for (const folder of ['.build', 'run']) mkdirSync(join(copy, folder))
for (const part of ['tools', 'lab-images']) symlinkSync(join(projectRoot, '.build', part), join(copy, '.build', part))

/** `PID COMMAND` for each process that belongs to the copy. */
function processes(): readonly string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
    .flatMap((pid) => {
      try {
        const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ')
        return command.includes(copy) || readlinkSync(`/proc/${pid}/cwd`) === copy ? `${pid} ${command}` : []
      } catch {
        return [] // it has ended in the meantime
      }
    })
}

/** The cgroups that these processes have created. Other test files have cgroups of their own at the same time. */
function cgroups(): readonly string[] {
  const names = processes().map((line) => `swarmctl-${Number.parseInt(line, 10)}`)
  return cgroupMounts().flatMap((mount) => names.map((name) => join(mount, name)).filter(existsSync))
}

/** Like a user's shell, except for the name of the lab, because this test run has a lab too. */
const environment = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(TAP|SWARMCTL_)/.test(name))),
  SWARMCTL_E2E_NAME: 'e2eint',
}

/**
 * Sends SIGINT to the whole process group, as a terminal does, when `line` was printed. Resolves with the exit code, the whole output
 * and the cgroups that the program had.
 */
function interrupted(
  argv: readonly string[],
  line: string,
): Promise<{ readonly code: number; readonly output: string; readonly created: readonly string[] }> {
  // its own /run, because the labs of this test run have the same names
  const ownRun = ['--mount', 'bash', '-c', 'mount --bind run /run && exec "$@"', 'bash', process.execPath]
  const options = { cwd: copy, env: environment, detached: true }
  const child = spawn('unshare', [...ownRun, ...argv], { ...options, stdio: ['ignore', 'pipe', 'pipe'] })
  return new Promise((resolve, reject) => {
    let output = ''
    let sentMs = 0
    let created: readonly string[] = []
    const read = (chunk: Buffer): void => {
      output += chunk.toString()
      if (sentMs > 0 || !output.includes(line)) return
      created = cgroups()
      sentMs = performance.now()
      process.kill(-(child.pid ?? 0), 'SIGINT')
    }
    child.stdout.on('data', read)
    child.stderr.on('data', read)
    child.once('error', reject)
    child.once('close', (code) => {
      t.comment(`${argv.join(' ')} ended ${Math.round(performance.now() - sentMs)} ms after Ctrl-C`)
      resolve({ code: code ?? -1, output, created })
    })
  })
}

t.test('the copy uses the archive of images that other tests use, instead of replacing it', async (t) => {
  const theirs = await buildImages()
  const copied = (await import(join(copy, 'build/lab/images.js'))) as { buildImages: typeof buildImages }
  t.equal(basename(await copied.buildImages()), basename(theirs))
})

const demo = 'build/lab/demo.js'
for (const { what, argv, line, code } of [
  { what: 'the demo, while engines start', argv: [demo], line: 'starting 5 hosts', code: 130 },
  { what: 'the demo, while images are loaded', argv: [demo], line: 'loading images', code: 130 },
  { what: 'end-to-end tests', argv: ['scripts/test.mjs', 'e2e', '--', 'single'], line: 'starting swarmd', code: 1 },
  { what: 'unit tests', argv: ['scripts/test.mjs', 'unit'], line: 'ok  ', code: 1 },
]) {
  t.test(`Ctrl-C leaves nothing behind during ${what}`, async (t) => {
    const end = await interrupted(argv, line)
    t.equal(end.code, code, end.output)
    t.same(processes(), [])
    t.same(
      readdirSync(copy).filter((name) => name.startsWith('.lab')),
      [],
    )
    t.notOk(readFileSync('/proc/self/mountinfo', 'utf8').includes(copy), 'no mount')
    t.ok(end.created.length > 0, 'it has had cgroups')
    t.same(end.created.filter(existsSync), [], 'no cgroup')
    for (const folder of ['run/netns', 'run/swarmctl-labs'].map((name) => join(copy, name))) {
      t.same(existsSync(folder) ? readdirSync(folder) : [], [], `nothing in ${folder}`)
    }
  })
}
