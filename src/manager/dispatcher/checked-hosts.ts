// Finds the hosts to which a health check may connect. No parser knows every program's arguments, so each word counts as a host, apart from
// those in places where no host stands. A replica that joins its peers by its service's name depends on these exceptions: the service
// `consul` checks its health with `consul members`.

import type { ContainerSpec } from '../../api/spec.ts'

const COMMAND_BREAK = /[;&|`\n]|\$\(|\b(?:ba)?sh +-\w*c /
/** A command's program, after the words that only wrap it. */
const PROGRAM = /^[\s'"(]*(?:(?:exec|if|then|!|(?:timeout|gosu|su-exec) +\S+) +)*([\w./-]+)(?=[\s'"]|$)/
/** Programs whose arguments are no hosts. */
const SEARCHES = /^(?:[ep]?grep|pidof)$/
/** Programs for which -u and -d are switches, so that a host may follow. */
const HAS_SWITCHES = /^(?:nc|ncat|netcat|wget)$/
const USER_OR_DATABASE = /\s(?:-[Uud] ?|--(?:user|username|dbname|database)[= ])['"]?[\w${}.-]+/g
const LOGIN_IN_URL = /\/\/[^\s/@]*@/g
/** Words that are no part of a path. The path /dev/tcp/HOST is how bash connects. */
const WORDS = /(?<![\w.-])(?<!(?<!\/|\/dev\/(?:tcp|udp))\/)[\w.-]+/g

/**
 * The words of the health check, and of the variables that it names, that may be hosts; in lower case.
 * @param expand expands the templates in a variable's value
 */
export function checkedHosts({ Healthcheck, Env = [] }: ContainerSpec, expand: (value: string) => string): string[] {
  const text = (Healthcheck?.Test ?? []).slice(1).join(' ').split(COMMAND_BREAK).map(argumentsOf).join(' ')
  const named = new Set(text.match(/\w+/g))
  const values = Env.flatMap((entry) => {
    const [name = ''] = entry.split('=', 1)
    return named.has(name) ? [expand(entry.slice(name.length + 1))] : []
  })
  const words = [text, ...values].join(' ').replace(LOGIN_IN_URL, '//').toLowerCase().match(WORDS) ?? []
  // A host may be attached to its option, or be a variable's default: `-hdb`, `${HOST:-db}`.
  return words.flatMap((word) => (word.startsWith('-') ? [word.slice(1), word.replace(/^-h/, '')] : [word]))
}

function argumentsOf(command: string): string {
  const [start = '', path = ''] = PROGRAM.exec(command) ?? []
  const program = path.slice(path.lastIndexOf('/') + 1)
  if (SEARCHES.test(program)) return ''
  const rest = command.slice(start.length)
  return HAS_SWITCHES.test(program) ? rest : rest.replace(USER_OR_DATABASE, '')
}
