/** The command line of the lab of Debian machines. */
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { images, interactive, runCommandLine, say } from './command-line.ts'
import { DebianLab } from './debian-lab.ts'
import { defaultLabDir } from './layout.ts'

const USAGE = `Bare Debian 12 machines with systemd and sshd, named n1, n2, ..., and a client beside them

usage: node build/lab/debian-main.js [options] COMMAND

  up                       boot the machines and leave them running
  down                     remove them
  exec client COMMAND...   run a command on the client, which has swarmctl and ssh. It can log in as root@n1,
                           as deploy@n1 (with sudo) and as guest@n1 (without)
  exec MACHINE COMMAND...  run a command as root on a machine; "reboot" and "poweroff" work
  images [SET]             load images into every engine: base, voting-app, https or compose
  power-off MACHINE        cut its power; the disk stays
  power-on MACHINE

options, before "exec":
  --name NAME              names the lab; default "debian"
  --dir DIR                where it lies; default .lab-NAME
  --count N                number of machines; default 3 (up)
  --no-engine              the engine is not installed, but apt has it (up)
  --router                 public addresses at two providers, with n1 behind a 1:1 NAT (up)

The machines reach no registry. Run "make package", and give "cluster create" the file with --package.
`

const OPTIONS = {
  name: { type: 'string', default: 'debian' },
  dir: { type: 'string' },
  count: { type: 'string', default: '3' },
  'no-engine': { type: 'boolean' },
  router: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const

await runCommandLine(main)

async function main(argv: readonly string[]): Promise<number> {
  // the words after "exec MACHINE" are the command to run there, even if they look like options
  const end = argv.includes('exec') ? argv.indexOf('exec') + 2 : argv.length
  const { values, positionals } = parseArgs({ args: argv.slice(0, end), options: OPTIONS, allowPositionals: true })
  const [command = 'help', word] = positionals
  const dir = resolve(values.dir ?? defaultLabDir(values.name))
  switch (values.help ? 'help' : command) {
    case 'help':
      process.stdout.write(USAGE)
      return 0
    case 'up': {
      const lab = await DebianLab.up({
        name: values.name,
        dir,
        count: Number(values.count),
        engine: !values['no-engine'],
        isRouted: values.router === true,
      })
      for (const { name, address } of lab.machines) say(`${name}  ${address}`)
      return 0
    }
    case 'down':
      await DebianLab.attach(dir).down()
      return 0
    case 'exec':
      return exec(DebianLab.attach(dir), word ?? '', argv.slice(end))
    case 'images':
      return images(DebianLab.attach(dir), word ?? 'base')
    case 'power-off':
    case 'power-on': {
      const machine = DebianLab.attach(dir).machine(word ?? '')
      await (command === 'power-on' ? machine.powerOn() : machine.powerOff())
      return 0
    }
    default:
      throw new Error(`"${command}" is not a command of the lab; "help" lists them`)
  }
}

function exec(lab: DebianLab, where: string, argv: readonly string[]): Promise<number> {
  if (argv.length === 0) throw new Error('the command is missing; "help" shows how to give it')
  return interactive(where === 'client' ? lab.clientArgv(argv) : lab.machine(where).execArgv(argv))
}
