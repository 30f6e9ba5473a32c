// The rules for a request like one that the script has decided before (scripts/shortcuts.lua). They take half the time, because no Lua runs.

import { found, lines, PROGRAM_FOLDER, VERSION_MAP } from './config-words.ts'

/** HAProxy cannot take a header's name from a variable, so a shortcut can set only these in an answer. */
export const SHORTCUT_HEADERS: readonly string[] = [
  ...['strict-transport-security', 'content-security-policy', 'permissions-policy', 'referrer-policy'],
  ...['x-frame-options', 'x-content-type-options', 'x-xss-protection', 'x-robots-tag'],
]

/** The fields of a shortcut. `addresses` has eight hexadecimal digits for each task, and `headers` the values of SHORTCUT_HEADERS. */
const FIELDS = [
  'backend',
  'gzip-backend',
  'count',
  'addresses',
  'port',
  'front-port',
  'route',
  'name',
  'cut',
  'add',
  'prefix',
  'headers',
] as const

/** Only the script reads a path with escapes, dot segments or empty ones. */
const PLAIN_URI = String.raw`^(?:/[\w~+=@,:-][\w~+=@,:.-]*)*/?(?:\?[!-"$-~]*)?$`
/** Matches at least each header that the script would remove or refuse. */
const ODD_HEADER = String.raw`(?m)^(?:x.forwarded|x.real.ip|forwarded|swarmctl|keep-alive|proxy-|connection|upgrade:|transfer-encoding|(?:x-)?idempotency|te:.(?!trailers\r)|[\w-]*[^\w:\r-])|\x00`

function field(name: (typeof FIELDS)[number], count = 1): string {
  return `var(txn.shortcut),field(${FIELDS.indexOf(name) + 1},|,${count})`
}

const IS_SHORT = found('shortcut')
/** Each thread keeps its own shortcuts, so none sees half of another's changes. No part of the key can contain a line feed. */
const KEY = `%[thread] %[str(table),map_str(${PROGRAM_FOLDER}/${VERSION_MAP})] %[ssl_fc] %[req.fhdr(host)]\\n%[path,lower]`

/** They leave `txn.shortcut` unset if the script must decide. An old process is not told of a new table. */
export const SHORTCUT_REQUEST = `http-request set-var(txn.size) int(0)
  # req.body_size has only what has arrived over HTTP/3.
  http-request set-var(txn.size) req.hdr_val(content-length)
  acl bodiless method GET HEAD
  acl whole req.body_len,sub(txn.size) ge 0
  acl plain pathq -m reg '${PLAIN_URI}'
  acl odd req.hdrs -m reg '${ODD_HEADER}'
  http-request set-var-fmt(txn.key) "${KEY}" if bodiless whole plain !odd !{ stopping } || { req.fhdr(content-length) -m found } whole plain !odd !{ stopping }
  http-request set-var(txn.shortcut,ifnotempty) var(txn.key),map_beg(virt@shortcuts)
  http-request set-var(txn.backend) ${field('backend')}
  http-request set-var(txn.backend) ${field('gzip-backend')} if { req.fhdr(accept-encoding) -m found }
  http-request set-var(txn.count) ${field('count')}
  http-request set-var(txn.at) rand,mod(txn.count),mul(8)
  http-request set-var(txn.address) ${field('addresses')},bytes(txn.at,8),hex2i,ipmask(32)
  http-request set-var(txn.port) ${field('port')}
  http-request set-var(txn.route) ${field('route')}
  http-request set-var(txn.cut,ifnotempty) ${field('cut')}
  http-request set-var(txn.headers,ifnotempty) ${field('headers', 0)}
  http-request set-path %[${field('add')}]%[path,bytes(txn.cut)] if ${found('cut')}
  http-request add-header x-forwarded-prefix %[${field('prefix')}] if { var(txn.cut) -m int gt 0 }
  http-request add-header x-forwarded-for %[src] if ${IS_SHORT}
  http-request add-header x-forwarded-host %[req.fhdr(host)] if ${IS_SHORT}
  http-request add-header x-forwarded-port %[${field('front-port')}] if ${IS_SHORT}
  http-request add-header x-forwarded-proto %[ssl_fc,iif(https,http)] if ${IS_SHORT}
  http-request add-header x-real-ip %[src] if ${IS_SHORT}`

/** The first rule ends the list, so these must come last. */
export const SHORTCUT_ANSWER = lines([
  `http-after-response allow unless ${found('headers')}`,
  ...SHORTCUT_HEADERS.map((name, at) => {
    const value = `var(txn.headers),field(${at + 1},|)`
    return `http-after-response set-header ${name} %[${value}] if { ${value} -m len gt 0 }`
  }),
])
