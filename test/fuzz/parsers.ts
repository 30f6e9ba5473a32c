// The parsers that the fuzzer feeds, each with examples and with the errors by which it may refuse an input.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the Compose files' variables

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { labelRoutes } from '../../src/api/http/route-labels.ts'
import { readBackup } from '../../src/api/kinds/backup-archive.ts'
import { serviceLabelProblem, volumeLabelProblem } from '../../src/api/label-checks.ts'
import { LIMITS } from '../../src/api/limits.ts'
import { regexOf } from '../../src/api/routes/go-regex.ts'
import { routeFeatures } from '../../src/api/routes/route.ts'
import { engineFields } from '../../src/api/services/container-labels.ts'
import { CONTAINER_LABEL_PREFIX } from '../../src/api/settings/containers.ts'
import { decodeBody } from '../../src/api/validation/decode.ts'
import { storedServiceSpec } from '../../src/api/validation/defaults.ts'
import { serviceSpecDecoder } from '../../src/api/validation/service-decoder.ts'
import { validateServiceSize } from '../../src/api/validation/sizes.ts'
import { checkImages } from '../../src/cli/commands/stack/compose-input.ts'
import { desiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { readDotEnv, readEnvFile } from '../../src/cli/compose/env-file.ts'
import { substitute, TemplateProblem } from '../../src/cli/compose/interpolate.ts'
import { loadCompose } from '../../src/cli/compose/load.ts'
import { parseYaml } from '../../src/cli/compose/parse-yaml.ts'
import { StackSize } from '../../src/cli/compose/stack-size.ts'
import { CliError } from '../../src/cli/line/cli-error.ts'
import { templateFunctions } from '../../src/cli/output/format/render.ts'
import { readPem, writePem } from '../../src/lib/crypto/der.ts'
import { readCertificate, readRequest } from '../../src/lib/crypto/x509.ts'
import { tarOf } from '../../src/lib/encoding/write-tar.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { ValueError } from '../../src/lib/go-text/strconv.ts'
import { executeTemplate } from '../../src/lib/go-text/template/execute.ts'
import { parseTemplate } from '../../src/lib/go-text/template/parse.ts'
import { TemplateError } from '../../src/lib/go-text/template/template-error.ts'
import type { Value } from '../../src/lib/go-text/template/value.ts'
import { validateServiceRequest, validateServiceSpec } from '../../src/manager/specs/service-spec.ts'
import { MESSAGE_BYTES_MAX, parseMessage, readQuestion, readResponse } from '../../src/overlay/dns/message.ts'
import { traefikRoutes } from '../../src/traefik/traefik-labels.ts'
import { parseRule } from '../../src/traefik/traefik-rule.ts'
import type { Grammar } from './inputs.ts'

export interface Parser extends Grammar {
  /** The largest input that can reach the parser. */
  readonly maxSize: number
  readonly refusals: readonly (abstract new (...args: never[]) => Error)[]
  readonly read: (input: string, folder: string) => unknown
}

const bytesOf = (input: string): Buffer => Buffer.from(input, 'latin1')
const hex = (digits: string): string => Buffer.from(digits, 'hex').toString('latin1')
const words = (text: string): readonly string[] => [...text.split(' '), ' ', '\n']

const NUMBERS = words('0 9 - . e 1e999999999 9007199254740993 0x _')
const BYTES = ['00', '01', '3f', '40', '7f', '80', '81', '84ffffffff', 'c0', 'c00c', 'ff', 'ffff', '3000'].map(hex)
const lookup = (name: string): string | undefined => ({ A: 'a value', E: '' })[name]

const SERVICE = `{"Name":"web","Labels":{
"a":"b",
"io.swarmctl.drain":"1.5s"},"TaskTemplate":{"ContainerSpec":{"Image":"reg.example:5000/a-b/c_d:1@sha256:${'ab'.repeat(32)}",
"Hostname":"{{.Task.Slot}}","Env":[
"A={{.Service.Name}}",
"B=\\"\\u0000"],"Mounts":[
{"Type":"volume","Source":"d{{.Task.Slot}}","Target":"/d"},
{"Target":"/e"}]},"Placement":{"Constraints":["node.labels.a == b"]},"ForceUpdate":9007199254740993,
"Digits":{"ForceUpdate":"9007199254740993"}},"UpdateConfig":{
"Delay":9007199254740993,
"MaxFailureRatio":0.12345678901234567890},"EndpointSpec":{"Ports":[
{"TargetPort":80},
{"TargetPort":81,"PublishedPort":81}]}}`

const STACK = `x-base: &base {image: "a/b:1", environment: [A=1, "B=\${A:-x}"]}
services:
  one: {<<: *base, depends_on: [db], ports: ["127.0.0.1:80-89:80-89/udp"]}
  two: {extends: db}
  db:
    image: db
    command: sh -c 'echo "a b" $$1'
    stop_grace_period: 1m30.5s
    shm_size: 1.5g
    cpus: 0.5
    mem_limit: 64m
    ports:
      - {target: 1, published: "90-99"}
      - 53:53
    volumes:
      - ./a:/b:ro
    extra_hosts: ["a:[::1]"]
    labels:
      a: b
    deploy: {replicas: "2", placement: {constraints: [node.role==manager]}}
`

const YAML = [
  'a: &x\n  b: [1, "c\\n", {d: e}]\n  f: |+\n    g\n\nh: {<<: *x}\ni:\n- ? j\n  : !!str 0x1F # k\n',
  "%YAML 1.1\n%TAG !y! tag:yaml.org,2002:\n---\na: >-\n  b\n   c\nd: 'e''f\n  g'\nh: 1_0.5e3\n...\n",
]

const LABELS = [
  'io.swarmctl.drain=1m2.5s\nio.swarmctl.prefer-local=80,53/udp\nio.swarmctl.depends-on=a:healthy,b:completed\n',
  'io.swarmctl.http.host=a.example.org,*.b.example\nio.swarmctl.http.port=80\nio.swarmctl.http.path=/a/b\nio.swarmctl.http.max-body=10m\n',
  'traefik.enable=true\ntraefik.http.routers.a.rule=Host(`a.example`) && (PathPrefix(`/a`) || Path(`/b`))\ntraefik.http.routers.a.middlewares=m\ntraefik.http.middlewares.m.redirectregex.regex=^http://a/(.*)\ntraefik.http.middlewares.m.redirectregex.replacement=http://b/${1}\ntraefik.http.services.a.loadbalancer.server.port=80\n',
  'io.swarmctl.publish.80/tcp=127.0.0.1,::1,10.0.0.0/8\nio.swarmctl.copies=1\nio.swarmctl.copy-max-age=1h\n',
  [
    'devices=/dev/a:/dev/b:rw,a/b=c',
    'shm-size=1.5g',
    'annotations=a=b, c=d',
    'blkio={"weight":10}',
    'security-opt=["a=b"]',
  ]
    .map((label) => `${CONTAINER_LABEL_PREFIX}${label}\n`)
    .join(''),
]

const ROUTE_LABELS = [
  [
    '=a.test/b:81',
    '.forward-auth=http://a:1/b?c',
    '.forward-auth.headers=X-A,X-B',
    '.forward-auth.sign-in=/a?b={url}',
    '.cors=https://a.test',
    '.cors.methods=GET',
    '.hsts=on',
    '.request-header.X-A=b c',
  ].map((label) => `io.swarmctl.http${label}`),
  [
    'routers.r.rule=Host(`a.test`)',
    'routers.r.entrypoints=web-secure',
    'routers.r.middlewares=a,b,c,d,e',
    'middlewares.a.forwardauth.address=http://a/b',
    'middlewares.b.headers.customrequestheaders.x-a=b c',
    'middlewares.b.headers.accesscontrolalloworiginlistregex=a+,b',
    'middlewares.c.errors.status=400-499,503',
    'middlewares.c.errors.service=s',
    'middlewares.c.errors.query=/{status}?a={url}',
    'middlewares.c.errors.statusrewrites.401=302',
    'middlewares.d.basicauth.users=a:$apr1$a$CxaFELthUKV21DpI3UTQO.',
    'middlewares.e.stripprefixregex.regex[0]=^/a',
    'services.s.loadbalancer.sticky.cookie.path=/a',
  ].map((label) => `traefik.http.${label}`),
].map((labels) => labels.join('\n'))

const QUESTION = '0377656203666f6f0000010001'
const QUERY = hex(`123401000001000000000001${QUESTION}00002904d0000000000000`)
const ANSWER = hex(`123481800001000100000000${QUESTION}c00c000100010000003c00040a000001`)

const CERTIFICATE = `-----BEGIN CERTIFICATE-----
MIIBZzCCAQygAwIBAgIQRKCrX5WjvEp8zMmF3KRMyDAKBggqhkjOPQQDAjATMREw
DwYDVQQDEwhzd2FybS1jYTAeFw0yMzExMTQyMTEzMjBaFw00MzExMDkyMjEzMjBa
MBMxETAPBgNVBAMTCHN3YXJtLWNhMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE
2kNLTP9trItmOSEr27V1kAWiVwhzjhWicXSmcy3ZWN53h9AUTwG4w+y1576zYnQ5
FPdjkdEPVgeenSOeugiVcKNCMEAwDgYDVR0PAQH/BAQDAgEGMA8GA1UdEwEB/wQF
MAMBAf8wHQYDVR0OBBYEFJDzsDhxhY34gfIjuw4MvvGwciUPMAoGCCqGSM49BAMC
A0kAMEYCIQCwbgiUn6nfg/hUEc8nb+3TVSm7PF1MPSaMfqICQB3IJQIhAPYEUgTZ
Ei58UCQwDzUgEFbJvCgCA5QSWHJVyZmjLUJF
-----END CERTIFICATE-----`
const REQUEST = `-----BEGIN CERTIFICATE REQUEST-----
MIHHMG4CAQAwDDEKMAgGA1UEAxMBYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IA
BHz/AAaRPbb8Gq6tdIzavZTyLI7oirL6fgc0Gfs4D2TWzAEjAznyT1FUjQ6PontA
z9dJumwaFPJRX6EzkUaYtEqgADAKBggqhkjOPQQDAgNJADBGAiEAyQRxxOCzXle8
Z5Qq3bTt1/dJAPzr5Ep+eKga8zdGNNMCIQC3+88hyjODJu4SeJnHLsh1BVgDBRRE
m4oftbeOk8T24w==
-----END CERTIFICATE REQUEST-----`
const derOf = (pem: string, label: string): string => readPem(pem, label)!.toString('latin1')

const MANIFEST = { format: 1, version: '1', clusterId: 'c', index: 1, createdAt: '', featureLevel: 1, parts: [] }

function labelsOf(input: string): Record<string, string> {
  const lines = input.split('\n', LIMITS.labels).map((line) => /^([^=]*)=?(.*)$/s.exec(line)!)
  return Object.fromEntries(lines.map(([, name = '', value = '']) => [name, value]))
}

export const PARSERS: Readonly<Record<string, Parser>> = {
  JSON: {
    examples: [SERVICE],
    pieces: [...NUMBERS, ...words('{ } [ ] , : " \\ \\" null {}, "a":1, a {{.}} !')],
    maxSize: LIMITS.requestBytes,
    refusals: [CodedError],
    read: (input) => {
      const spec = decodeBody(serviceSpecDecoder, input)
      validateServiceRequest(spec)
      validateServiceSize(spec)
      validateServiceSpec(storedServiceSpec(spec, spec.Name ?? 'a'))
    },
  },
  YAML: {
    examples: YAML,
    pieces: [
      ...NUMBERS,
      ...words('[ ] { } , : ? " \' \\ # &x *x ! | > % --- \t \r \u2028 a'),
      '- ',
      ': ',
      '\n  ',
      '<<: ',
    ],
    maxSize: LIMITS.textFileBytes,
    refusals: [CliError],
    read: (input) => parseYaml(input, 'a.yml'),
  },
  'stack files': {
    examples: [STACK],
    pieces: [...NUMBERS, ...words('a / : , = $A ${A:- } [ ] *base, 1-65535 s \\ ~')],
    maxSize: LIMITS.textFileBytes,
    refusals: [CliError],
    read: (text, directory) => {
      const { model } = loadCompose([{ name: 'a.yml', text }], { directory, environment: { A: 'a' }, envFiles: [] })
      checkImages(model)
      return desiredStack('st', model, { only: [], prune: false })
    },
  },
  variables: {
    examples: ['A=1\nexport B = "x\\n${A:-${E:+y}}$$\nz" # c\nC: \'d\'\nD\nF=$B$B ${G-h} # i\n'],
    pieces: words('$ $A $F ${ ${A:- ${G:- } " \' \\ # = \t a F=$F$F\n \u2028'),
    maxSize: LIMITS.textFileBytes,
    refusals: [ValueError, TemplateProblem],
    read: (input, folder) => {
      const path = join(folder, 'variables')
      writeFileSync(path, input)
      readDotEnv(path, lookup, new StackSize())
      substitute(input, new StackSize().counting(lookup))
      readEnvFile(path, lookup, new StackSize())
    },
  },
  templates: {
    examples: [
      '{{$x := .A}}\n{{range $i, $v := .L}}{{if eq $i 0}}{{continue}}{{else}}{{$x = print $x $x}}{{end}}{{end}}\n{{- $x | html -}}',
      '{{define "t"}}{{with .}}{{template "t" (slice . 1)}}{{end}}{{end}}\n{{template "t" "abc\\u00e9"}}{{/* c */}}',
      '{{range 9}}\n{{printf "%-9s %09.3f %c %*d %.9g %q" "a" 1.5 65 9 1 2.5 "b"}}\n{{pad "a" 1 9}}{{join (split "a,b" "") "-"}}{{urlquery `a b`}}{{index "ab" 1}}{{end}}',
    ],
    pieces: [
      ...NUMBERS,
      ...words('{{ }} ( ) | $x " % %999999s \\U {{end}} {{break}} a'),
      '{{range 99}}',
      '{{if 1}}',
      '{{$y := 1}}',
      ' $x',
    ],
    maxSize: 1000 * 1024,
    refusals: [TemplateError],
    read: (input) => {
      const data = new Map<string, Value>([
        ['A', '<a>'],
        ['L', ['b', 'c', 'd']],
      ])
      return executeTemplate(parseTemplate(input, new Set(templateFunctions.keys())), data, templateFunctions)
    },
  },
  labels: {
    examples: LABELS,
    pieces: [...NUMBERS, ...words(', : / = ( ) ` [ { " || ! * a a. 1s')],
    maxSize: LIMITS.specBytes,
    refusals: [],
    read: (input) => {
      const Labels = labelsOf(input)
      const Mounts = [{ Type: 'volume', Source: 'a', Target: '/a', VolumeOptions: { Labels } }] as const
      serviceLabelProblem(Labels)
      volumeLabelProblem({ Labels, TaskTemplate: { ContainerSpec: { Mounts } } })
      return engineFields(Labels)
    },
  },
  'route labels': {
    examples: ROUTE_LABELS,
    pieces: [...NUMBERS, ...words(', : / = ? - _ . { } {url} [0] $ @ a a, 200-599,'), ' ', '\r'],
    maxSize: LIMITS.specBytes,
    refusals: [],
    read: (input) =>
      [labelRoutes(labelsOf(input)), traefikRoutes(labelsOf(input), () => undefined)].map(({ routes }) =>
        routes.map(routeFeatures),
      ),
  },
  "Traefik's rules": {
    examples: [
      '(Host(`a.test`, `b.test`) || HostRegexp(`^(www\\.)?a\\.(b|c)$`)) && !(Path(`/a`) || Method(`GET`)) && Query(`a=b`)',
      'HostRegexp(`{a:[a-z]{1,3}}.b.test`) && PathPrefix(`/a/{b}`) && HeaderRegexp("X-A", "^b") && ClientIP(`::1`)',
    ],
    pieces: words('( ) ` " , ! || && { } {a: (a|b) (a)? \\. a Method(`A`)|| (Method(`A`)||Method(`B`))&&'),
    maxSize: LIMITS.specBytes,
    refusals: [ValueError],
    read: (input) => parseRule(input),
  },
  'regular expressions': {
    examples: [String.raw`(?i)^http[s]?://(?:www\.)?(?P<a>[^/a-z\d-]+)/(b{1,2}|\w*?)$`],
    pieces: [...NUMBERS, ...words('( ) [ ] { } \\ * ? | - ^ a (?')],
    maxSize: LIMITS.specBytes,
    refusals: [ValueError],
    read: (input) => regexOf(input),
  },
  DNS: {
    examples: [QUERY, ANSWER],
    pieces: BYTES,
    maxSize: MESSAGE_BYTES_MAX,
    refusals: [],
    read: (input) => {
      const asked = parseMessage(bytesOf(QUERY))
      if (asked.kind !== 'query') throw new Error('the example is no query')
      return [
        parseMessage(bytesOf(input)),
        readQuestion(bytesOf(input)),
        readResponse(bytesOf(input), asked.query, 0x1234),
      ]
    },
  },
  'DER certificates': {
    examples: [derOf(CERTIFICATE, 'CERTIFICATE')],
    pieces: BYTES,
    maxSize: 1000 * 1024,
    refusals: [CodedError],
    read: (input) => readCertificate(writePem(bytesOf(input), 'CERTIFICATE')),
  },
  'DER requests': {
    examples: [derOf(REQUEST, 'CERTIFICATE REQUEST')],
    pieces: BYTES,
    maxSize: 64 * 1024,
    refusals: [CodedError],
    read: (input) => readRequest(writePem(bytesOf(input), 'CERTIFICATE REQUEST')),
  },
  tar: {
    examples: [
      tarOf([{ name: 'manifest.json', data: Buffer.from(JSON.stringify(MANIFEST)) }], 0)
        .toString('latin1')
        .slice(0, 1536),
    ],
    pieces: [...BYTES, ...words('7 77777777777 x L g 5'), '\0'.repeat(512)],
    maxSize: LIMITS.textFileBytes,
    refusals: [CodedError],
    read: (input) => readBackup(gzipSync(bytesOf(input), { level: 1 })),
  },
}
