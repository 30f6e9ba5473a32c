// Requests that would keep swarmd busy are refused with one short line. Objects that an earlier version has stored beyond a limit stay usable.

import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import type { ContainerSpec, Labels, ServiceSpec } from '../../src/api/spec.ts'
import { parseExactJson, writeExactJson } from '../../src/lib/encoding/exact-json.ts'
import { ask } from '../support/api-client.ts'
import { serveSwarm } from '../support/served-api.ts'

const { socket, cluster } = await serveSwarm(t)

const post = (path: string, body: unknown) =>
  ask(socket, 'POST', path, typeof body === 'string' ? { raw: body } : { body })
const many = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at))
const labels = (count: number): Labels => Object.fromEntries(many(count, (at) => [`l${at}`, '']))
const service = (container: ContainerSpec, Name = 'web'): ServiceSpec => ({
  Name,
  TaskTemplate: { ContainerSpec: { Image: 'x', ...container } },
})

t.test('a request beyond a limit gets a short answer with the limit', async (t) => {
  const spec = JSON.stringify(service({})).slice(0, -1)
  const digits = '9'.repeat(3_000_000)
  const loop = (at: number) => `V${at}={{range 200000}}{{end}}`
  const cases: readonly (readonly [string, unknown, RegExp])[] = [
    ['/services/create', `${spec},"UpdateConfig":{"Delay":${digits}}}`, /a number has more than 100 digits/],
    ['/services/create', `${spec},"UpdateConfig":{"Delay":${digits}.5}}`, /a number has more than 100 digits/],
    ['/services/create', `${spec},"UpdateConfig":{"Delay":-1,"Digits":{"Delay":"${digits}"}}}`, /cannot be negative/],
    ['/services/create', `{"a":${'['.repeat(1e6)}`, /more than 100 levels of nesting/],
    ['/services/create', { Networks: many(200_000, () => ({})) }, /more than 100000 objects and arrays/],
    ['/services/create', service({ Args: many(600_000, () => '') }), /more than 500000 values/],
    ['/services/create', { ...service({}), Labels: labels(200_000) }, /too many labels: 200000, 10000 at most/],
    ['/services/create', service({}, `${'a'.repeat(62)}!`), /must be valid as a DNS name/],
    ['/services/create', service({ Image: 'A'.repeat(400_000) }), /"A+…A+" is not a valid repository/],
    ['/services/create', service({ Env: many(5_000, loop) }), /more than 250000 steps/],
    [
      '/services/create',
      service({ Env: [`A={{printf "${'%999999s'.repeat(999)}"${' ""'.repeat(999)}}}`] }),
      /4194304 characters/,
    ],
    ['/secrets/create', { Name: 's', Data: 'YQ==', Labels: labels(20_000) }, /too many labels/],
    ['/configs/create', { Name: 'c', Data: 'YQ==', Labels: { a: 'a'.repeat(500_000) } }, /too many bytes in labels/],
    [
      '/networks/create',
      { Name: 'n', Driver: 'overlay', IPAM: { Config: many(50_000, () => ({})) } },
      /too many subnets/,
    ],
    ['/swarmd/stacks/st/plan', { Secrets: many(20_000, (at) => ({ Name: `s${at}` })) }, /too many secrets in a stack/],
  ]
  for (const [path, body, says] of cases) {
    const { status, text } = await post(path, body)
    const { message } = JSON.parse(text) as { readonly message: string }
    t.match(
      { status, message, isShort: text.length < 1_000 },
      { status: 400, message: says, isShort: true },
      String(says),
    )
  }
  t.same(cluster.store.list('service'), [])
})

t.test('a service and a secret that were stored beyond a limit can be updated and removed', async (t) => {
  const Labels = labels(LIMITS.labels + 1)
  const Env = ['A', 'B'].map((name) => `${name}={{range 200000}}{{end}}`)
  await post('/services/create', service({}))
  await post('/secrets/create', { Name: 's', Data: 'YQ==' })
  const [web, secret] = [cluster.store.byName('service', 'web')!, cluster.store.byName('secret', 's')!]
  cluster.apply([
    {
      kind: 'update',
      object: { ...web, spec: { ...web.spec, ...service({ Env }), Labels } },
      expectedVersion: web.meta.version,
    },
    { kind: 'update', object: { ...secret, spec: { ...secret.spec, Labels } }, expectedVersion: secret.meta.version },
  ])
  const update = async (kind: 'service' | 'secret', name: string, body: object) =>
    (await post(`/${kind}s/${name}/update?version=${cluster.store.byName(kind, name)!.meta.version}`, body)).status
  t.equal(await update('service', 'web', { ...service({ Env: [...Env, 'C=1'], Image: 'y' }), Labels }), 200)
  t.equal(await update('service', 'web', { ...service({ Env: [...Env, 'C={{1}}'] }), Labels }), 400)
  t.equal(await update('secret', 's', { Name: 's', Labels: { ...Labels, l0: '' } }), 200)
  t.equal(await update('secret', 's', { Name: 's', Labels: { ...Labels, more: '' } }), 400)
  for (const path of ['/services/web', '/secrets/s']) {
    t.equal((await ask(socket, 'GET', path)).status, 200)
    t.ok((await ask(socket, 'DELETE', path)).status < 300)
  }
})

t.test('large integers keep their digits, and a long fraction is no integer', async (t) => {
  const text = '{"a":9007199254740993,"b":{"c":-9223372036854775807},"d":"9007199254740993\\\\"}'
  t.equal(writeExactJson(parseExactJson(text)), text)
  t.same(parseExactJson('[0.12345678901234567891]'), [0.12345678901234568])
})
