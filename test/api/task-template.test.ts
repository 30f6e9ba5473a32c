// Templates of services and payloads: their results, and the refusal of templates that no task could use.

import t from 'tap'
import { expandText, type TemplateContext } from '../../src/api/services/task-template.ts'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { storedServiceSpec } from '../../src/api/validation/defaults.ts'
import { takes, textOf } from '../../src/lib/go-text/template/functions.ts'
import { validateServiceSpec } from '../../src/manager/specs/service-spec.ts'

const TASK: TemplateContext = {
  service: { id: 'sid', name: 'web', labels: { 'a.b': 'dotted', tier: 'front' } },
  node: { id: 'nid', hostname: 'host-1', platform: { Architecture: 'x86_64', OS: 'linux' } },
  task: { id: 'tid', name: 'web.2.tid', slot: '2' },
}

t.test('templates expand as in Go', async (t) => {
  const functions = new Map([takes('secret', ['string'], ([name]) => `<${textOf(name)}>`)])
  const cases: readonly (readonly [string, string])[] = [
    ['plain } text {', 'plain } text {'],
    ['{{.Service.Name}}-{{ .Task.Slot }}', 'web-2'],
    ['{{index .Service.Labels "a.b"}}', 'dotted'],
    ['{{index .Service.Labels "none"}}|', '|'],
    ['{{.Service.Labels.tier}}', 'front'],
    ['{{join "-" .Service.Name .Task.Slot "x"}}', 'web-2-x'],
    ['{{secret "pw" | printf "%s!%%"}}', '<pw>!%'],
    ['{{ "a}}b" }}', 'a}}b'],
    ['{{`raw`}}{{/* said nothing */}}', 'raw'],
    ['a {{- 1 -}} b', 'a1b'],
    ['{{if eq .Node.ID ""}}yes{{else if eq .Task.Slot "2"}}two{{else}}no{{end}}', 'two'],
    ['{{range $key, $value := .Service.Labels}}[{{$key}}={{$value}}]{{else}}none{{end}}', '[a.b=dotted][tier=front]'],
    ['{{$n := .Node}}{{$n.Platform.OS}}/{{with .Node.Platform}}{{.Architecture}}{{end}}', 'linux/x86_64'],
    ['{{printf "%q %v" .Task.Slot .Node.Platform}}', '"2" {x86_64 linux}'],
    ['{{.Service.Labels}}', 'map[a.b:dotted tier:front]'],
    ['{{slice .Node.Hostname 0 4}}{{len .Task.ID}}', 'host3'],
    ['{{define "n"}}<{{.}}>{{end}}{{template "n" .Task.Slot}}', '<2>'],
  ]
  for (const [text, expected] of cases) t.equal(expandText(text, TASK, functions), expected, text)
})

t.test('a template that would run for ever or fill the memory is stopped', async (t) => {
  for (const text of [
    '{{range 4000000000}}x{{end}}',
    '{{range 100000}}{{range 100000}}{{end}}{{end}}',
    '{{define "x"}}{{template "x"}}{{end}}{{template "x"}}',
    '{{$x := "0123456789"}}{{range 64}}{{$x = print $x $x}}{{end}}',
    `{{${'('.repeat(100_000)}1${')'.repeat(100_000)}}}`,
    '{{if 1}}'.repeat(100_000),
  ]) {
    t.throws(() => expandText(text, TASK), { message: /^template: expansion/ }, text.slice(0, 60))
  }
  t.equal(expandText('{{printf "%4000000000s" "x"}}', TASK), '%!(BADWIDTH)%!(EXTRA string=x)')
  const long = '{{.Task.Slot}} '.repeat(50_000)
  t.equal(expandText(long, TASK).length, 100_000, 'and a long one is no trouble')
})

/** The error for a service with this container spec, without the gRPC prefix; '' if it is accepted. */
function refusalOf(given: ContainerSpec): string {
  const ContainerSpec = { Image: 'busybox', ...given }
  try {
    validateServiceSpec(storedServiceSpec({ Labels: { tier: 'front' }, TaskTemplate: { ContainerSpec } }, 'web'))
    return ''
  } catch (error) {
    return (error as Error).message.replace('rpc error: code = InvalidArgument desc = ', '')
  }
}

t.test('a service is refused with Go’s text if none of its tasks could be created', async (t) => {
  const at = 'template: expansion:1'
  const executing = `${at}:%: executing "expansion" at`
  const cases: readonly (readonly [string, string])[] = [
    ['{{ CONTAINER_IP }}', `${at}: function "CONTAINER_IP" not defined`],
    ['{{.Task.Slot | upper}}', `${at}: function "upper" not defined`],
    ['{{if .Task.Slot}}x', `${at}: unexpected EOF`],
    ['{{}}', `${at}: missing value for command`],
    ['{{.Task.Slot', `${at}: unclosed action`],
    ['{{end}}', `${at}: unexpected {{end}}`],
    ['{{ $x }}', `${at}: undefined variable "$x"`],
    [
      '{{.Nothing}}',
      `${executing.replace('%', '2')} <.Nothing>: can't evaluate field Nothing in type *template.Context`,
    ],
    [
      '{{.Task.Nmae}}',
      `${executing.replace('%', '7')} <.Task.Nmae>: can't evaluate field Nmae in type struct { ID string; Name string; Slot string }`,
    ],
    ['{{.Service.Labels.x}}', `${executing.replace('%', '10')} <.Service.Labels.x>: map has no entry for key "x"`],
    ['{{join "-" 1}}', `${executing.replace('%', '11')} <1>: expected string; found 1`],
    ['{{template "x"}}', `${executing.replace('%', '11')} <{{template "x"}}>: template "x" not defined`],
  ]
  for (const [text, problem] of cases) {
    const quoted = (value: string) => JSON.stringify(value)
    t.equal(refusalOf({ Env: [`H=${text}`] }), `expanding env failed: expanding env ${quoted(`H=${text}`)}: ${problem}`)
    t.equal(refusalOf({ Hostname: text }), `expanding hostname failed: ${problem}`)
    const mount = { Type: 'volume' as const, Source: 'data', Target: '/data' }
    const inMount = (field: string) => `expanding mounts failed: expanding ${field} ${quoted(text)}: ${problem}`
    t.equal(refusalOf({ Mounts: [{ ...mount, Source: text }] }), inMount('mount source'))
    t.equal(refusalOf({ Mounts: [{ ...mount, Target: text }] }), inMount('mount target'))
    const entry = `expanding map entry "k"=${quoted(text)}: ${problem}`
    t.equal(
      refusalOf({ Mounts: [{ ...mount, VolumeOptions: { Labels: { k: text } } }] }),
      `expanding mounts failed: expanding volume labels: ${entry}`,
    )
    t.equal(
      refusalOf({ Mounts: [{ ...mount, VolumeOptions: { DriverConfig: { Options: { k: text } } } }] }),
      `expanding mounts failed: expanding volume driver config: ${entry}`,
    )
  }
  t.equal(refusalOf({ Env: ['A={{.Service.Labels.tier}}{{.Task.Slot}}', 'B', '{{x}}'] }), '')
})

t.test('the results of templates are checked like plain values', async (t) => {
  const mount = (Target: string) => ({ Type: 'volume' as const, Source: 'data', Target })
  t.equal(
    refusalOf({ Mounts: [mount('/a/web'), mount('/a/{{.Service.Name}}')] }),
    'ContainerSpec: duplicate mount point: /a/web',
  )
})

t.test('a host name that is too long for Linux is refused if that is known', async (t) => {
  const tooLong = (name: string, sizeBytes: number) =>
    `ContainerSpec: invalid hostname "${name}": it has ${sizeBytes} bytes, 64 at most are possible`
  t.equal(refusalOf({ Hostname: 'h'.repeat(64) }), '')
  t.equal(refusalOf({ Hostname: 'h'.repeat(65) }), tooLong('h'.repeat(65), 65))
  t.equal(refusalOf({ Hostname: `${'h'.repeat(62)}{{.Service.Name}}` }), tooLong(`${'h'.repeat(62)}web`, 65))
  t.equal(refusalOf({ Hostname: `${'h'.repeat(60)}{{.Node.Hostname}}` }), '', 'a node may have a short name')
  t.equal(refusalOf({ Hostname: '{{slice .Node.Hostname 0 3}}' }), '', 'a node may have a long name')
})
