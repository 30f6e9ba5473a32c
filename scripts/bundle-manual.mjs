// Writes the man pages and completion scripts that install.sh places. The build makes them, so that no host spends time on them.
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { STUBS } from './stubs.mjs'

const PAGES = {
  'swarmctl.1': {
    summary: 'manage a cluster of Docker Engines',
    files: ['~/.docker/config.json', 'credentials, contexts and formats, shared with docker(1)'],
  },
  'swarmd.8': {
    summary: 'run this machine as a node of a cluster of Docker Engines',
    files: ['/etc/default/swarmd', 'more options for the systemd service: SWARMD_OPTS="…"'],
  },
  'swarmd-net.8': {
    summary: 'keep the overlay networks of this node in the kernel',
    files: ['/var/lib/swarmd/net', 'durable state'],
  },
}

/** The daemons start only on Linux, and npm builds the package on every system. So their help comes from their modules. */
const DAEMON_HELP = {
  'swarmd.8': `import { parseOptions } from './src/daemon/options.ts'; await parseOptions(['--help'], '')`,
  'swarmd-net.8': `import { NET_HELP } from './src/overlay/process/net-options.ts'; process.stdout.write(NET_HELP)`,
}

/** @param outdir has swarmctl.mjs, and gets files such as swarmd.8.txt and completion.zsh.txt */
export async function bundleManual(outdir) {
  const swarmctl = (...words) => node(['--', join(outdir, 'swarmctl.mjs'), ...words])
  const write = (name, contents) => writeFileSync(join(outdir, `${name}.txt`), contents)
  await Promise.all([
    ...['bash', 'zsh', 'fish'].map(async (shell) => write(`completion.${shell}`, await swarmctl('completion', shell))),
    ...Object.keys(PAGES).map(async (name) =>
      write(name, manPage(name, await (name in DAEMON_HELP ? evaluate(DAEMON_HELP[name]) : swarmctl('__manual')))),
    ),
  ])
}

async function evaluate(contents) {
  const options = { bundle: true, platform: 'node', format: 'esm', write: false, plugins: STUBS }
  const { outputFiles } = await build({ ...options, stdin: { contents, resolveDir: '.' } })
  return node(['--input-type=module'], outputFiles[0].text)
}

async function node(words, input) {
  const running = promisify(execFile)(process.execPath, words, { env: { HOME: '/nonexistent', COLUMNS: '80' } })
  running.child.stdin.end(input)
  return (await running).stdout
}

/** Escapes lines that begin with a dot or an apostrophe, because roff would read a macro. */
const roff = (text) =>
  text
    .replace(/\\/g, '\\e')
    .replace(/-/g, '\\-')
    .replace(/^([.'])/gm, '\\&$1')

const text = (lines) => `.nf\n${roff(lines.trim())}\n.fi`

function manPage(name, helpText) {
  const page = PAGES[name]
  const [program, section] = name.split('.')
  const [description, ...commands] = helpText.split('\f')
  const sections = commands.map((command) => {
    const [heading, ...help] = command.split('\n')
    return `.SS ${roff(heading)}\n${text(help.join('\n'))}\n`
  })
  return `.TH ${program.toUpperCase()} ${section}
.SH NAME
${program} \\- ${page.summary}
.SH DESCRIPTION
${text(description)}
${sections.length > 0 ? '.SH COMMANDS\n' : ''}${sections.join('')}.SH FILES
.TP
.I ${roff(page.files[0])}
${roff(page.files[1])}
.SH SEE ALSO
.BR swarmctl (1),
.BR swarmd (8),
.BR swarmd\\-net (8),
.BR docker (1)
`
}
