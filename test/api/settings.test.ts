// The table of settings: its rows are sound, it has every label that the project names, and it says who may set what.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { roleFor } from '../../src/api/settings/needs.ts'
import { settingProblem } from '../../src/api/settings/refusals.ts'
import type { Scope } from '../../src/api/settings/setting.ts'
import { fixedPart, SETTINGS, settingOf, settingsNamed } from '../../src/api/settings/table.ts'
import { labelWarnings, serviceLabelWarnings } from '../../src/api/settings/warnings.ts'
import type { Labels } from '../../src/api/spec.ts'
import { withTables } from '../support/doc-tables.ts'
import { settingsTables } from './settings-tables.ts'

const own = (labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).map(([name, value]) => [`io.swarmctl.${name}`, value]))

t.test('each row is found by its label, and accepts its default and its examples', async (t) => {
  const faults = SETTINGS.flatMap((setting) => {
    const label = setting.label.replace('PORT/PROTOCOL', '80/tcp')
    return setting.scopes.flatMap((scope) => [
      ...(settingOf(scope, label) === setting ? [] : [`${label} has another row on ${scope}`]),
      ...[...setting.format.examples, setting.byDefault ?? []]
        .flat()
        .flatMap((text) => settingProblem(scope, label, text) ?? []),
    ])
  })
  t.same(faults, [])
})

t.test('the table has every label in the source, the documents and the examples', async (t) => {
  const examplesOfMistakes = ['io.swarmctl.htp', 'io.swarmctl.https.allow']
  const isKnown = (label: string): boolean =>
    settingsNamed(label).length > 0 ||
    // a beginning, as in io.swarmctl.http.OPTION or `io.swarmctl.backup.${name}`
    SETTINGS.some((setting) => label.endsWith('.') && fixedPart(setting).startsWith(label))
  const files = ['src', 'docs', 'compose-examples']
    .flatMap((folder) => readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)))
    .filter((path) => /\.(ts|md|ya?ml|json)$/.test(path))
  const missing = [...files, 'README.md'].flatMap((path) =>
    [...readFileSync(path, 'utf8').matchAll(/io\.swarmctl\.[a-z0-9][a-z0-9._-]*/g)]
      .map(([label]) => label)
      .filter((label) => !isKnown(label) && !isKnown(label.replace(/\.$/, '')) && !examplesOfMistakes.includes(label))
      .map((label) => `${path}: ${label}`),
  )
  t.same(missing, [])
})

t.test('docs/reference/settings.md matches the table', async (t) => {
  const text = readFileSync('docs/reference/settings.md', 'utf8')
  t.equal(withTables(text, settingsTables()), text, 'run test/support/write-docs.ts')
})

t.test('what reaches the host, another stack or the whole cluster is for admins', async (t) => {
  const rolesOf = (scope: Scope, lines: readonly string[]) =>
    lines.map((line) => {
      const [name = '', text = ''] = line.split(/=(.*)/)
      return `${line} ${roleFor(scope, `io.swarmctl.${name}`, text)}`
    })
  const expect = (scope: Scope, role: string, lines: readonly string[]) =>
    t.same(
      rolesOf(scope, lines),
      lines.map((line) => `${line} ${role}`),
    )
  expect('service', 'deployer', [
    'drain=5s',
    'volumes=stay',
    'pull-policy=always',
    'http=a.test',
    'http.acme=off',
    'http.request-header.X-A=b',
    'container.shm-size=1g',
    'container.privileged=false',
    'container.ipc=private',
    'container.cpu-shares=512',
    'container.security-opt=no-new-privileges:true',
    'container.tmpfs={"/run":"size=1m,mode=1777,exec"}',
  ])
  expect('service', 'admin', [
    'pull-policy=never',
    'http.acme=https://ca.test/directory',
    'container.privileged=true',
    'container.ipc=host',
    'container.runtime=nvidia',
    'container.cpu-shares=4096',
    'container.annotations=a=b',
    'container.security-opt=no-new-privileges,apparmor=other',
    'container.tmpfs={"/run":"size=1m,dev"}',
    'drain=soon',
    'unknown=1',
    'host-access=allow',
    'docker-socket.role=viewer',
    'docker-socket.stacks=shop',
  ])
  expect('volume', 'deployer', ['copies=2', 'writers=1'])
  expect('volume', 'admin', ['copy-hook=sync', 'kept-from=other_data'])
  expect('container', 'admin', ['ports=tcp/22/22'])
  expect('cluster', 'admin', ['volumes=stay', 'rebalance=off'])
  t.equal(roleFor('service', 'IO.Swarmctl.http.acme', 'letsencrypt'), 'admin', 'the proxy reads this spelling too')
  t.equal(roleFor('service', 'com.example.team', 'a'), undefined)
  const samples = ['true', 'host', '/dev/a', 'c 1:3 r', '[{"Driver":"cdi"}]', 'seccomp=unconfined', 'run.oci.x=y']
  const loose = SETTINGS.filter(({ label, needsHostAccess: needs }) =>
    samples.some((text) => (needs === true || needs?.(text)) && roleFor('service', label, text) !== 'admin'),
  )
  t.same(loose, [], 'nothing that needs host-access is for deployers')
})

t.test('a mistyped name gets the nearest one', async (t) => {
  for (const [label, meant] of Object.entries({
    'io.swarmctl.htp': 'http',
    'io.swarmclt.http': 'http',
    'IO.swarmctl.HTTP': 'http',
    'io.swarmctl.Drain': 'drain',
    'swarmctl.drain': 'drain',
    'com.swarmctl.depends_on': 'depends-on',
    'io-swarmctl-pullpolicy': 'pull-policy',
    'io.swarmctl.shm-size': 'container.shm-size',
    'io.swarmctl.publsh.8080/tcp': 'publish.8080/tcp',
    'io.swarmctl.networks.back.ip': 'network.back.ip',
    'io.swarmctl.network.back': 'network.NETWORK.ip',
    'io.swarmclt.http.response-header.X-A': 'http.response-header.X-A',
    'io.swarmctl.htp.request-header.X-A': 'http.request-header.X-A',
  }))
    t.same(labelWarnings('service', { [label]: 'x' }), [
      `label ${label} has no effect: did you mean io.swarmctl.${meant}?`,
    ])
})

t.test('a setting in the wrong scope gets the right one', async (t) => {
  const said = (scope: Scope, name: string) =>
    labelWarnings(scope, own({ [name]: 'x' }))
      .join()
      .replace(`label io.swarmctl.${name} has no effect`, '')
  t.equal(said('service', 'host-access'), ' on a service: set it on the cluster')
  t.equal(said('node', 'volumes'), ' on a node: set it on the cluster or a service')
  t.equal(said('service', 'kept-from'), ' on a service: swarmd sets it on a volume')
  t.equal(said('network', 'drian'), ': did you mean io.swarmctl.drain, on a service?')
  t.equal(said('service', 'colour'), ': there is no such setting')
})

t.test('settings, and the labels of other programs, get no warning', async (t) => {
  const others = [
    'swarmpit.service.deployment.autoredeploy',
    'swarm.cronjob.enable',
    'swarmcli.team',
    'swarmctl.owner',
    'io.portainer.http',
  ]
  const labels = {
    ...own({ drain: '1s', 'publish.80/tcp': '::' }),
    ...Object.fromEntries(others.map((one) => [one, ''])),
  }
  t.same(labelWarnings('service', labels), [])
  t.same(labelWarnings('node', own({ 'data.db': 'true' })), [])
})

t.test('a mistyped guard comes first, and says that the routes are open', async (t) => {
  const noise = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`x${at}`, '']))
  for (const name of ['htp.basic-auth', 'allow', 'https.forwardauth', 'whitelist']) {
    const warnings = labelWarnings('service', own({ http: 'a.test', ...noise, [name]: 'x' }))
    t.match(warnings[0], /Without this guard, the routes are open$/, name)
    t.equal(warnings.length, 8)
  }
  const onContainers = {
    Labels: own({ http: 'a.test' }),
    TaskTemplate: { ContainerSpec: { Labels: own({ alow: '::1' }) } },
  }
  t.match(serviceLabelWarnings(onContainers), [/io.swarmctl.http.allow, on a service\? Without this guard/])
  for (const more of [{}, { http: 'a.test', 'http.allow': '::1' }])
    t.notMatch(labelWarnings('service', own({ ...more, allow: '::1' })).join(), /open/)
})
