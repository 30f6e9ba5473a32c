// Takes generated stacks through edits by file and by flags. Each plan must name the tasks that its deployment replaces, or its refusal,
// and a second deployment must change nothing. SEED=7 runs one seed.

import t, { type Test } from 'tap'
import { SeededRandom } from '../../src/lib/random.ts'
import { PlannedStack } from '../support/planned-stack.ts'
import { quickOrFull } from '../support/soak.ts'

t.setTimeout(3_600_000)

const SEEDS = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: quickOrFull(1, 10) }, (_, at) => at + 1)
const EDITS = quickOrFull(10, 40)
const NAMES = ['api', 'db', 'web']
const CLAIMS = ['port', 'route', 'address'] as const

interface Model {
  readonly name: string
  readonly version: number
  readonly replicas: number
  readonly isGlobal: boolean
  readonly label: string
  readonly dns: readonly string[]
  readonly secret: number
  readonly needs: readonly string[]
  readonly port: number
  readonly route: number
  readonly address: number
}

function shuffled<T>(random: SeededRandom, items: readonly T[]): T[] {
  const left = [...items]
  return items.map(() => left.splice(random.below(left.length), 1)[0]!)
}

/** Each call lists the services, and all else whose order has no meaning, in another order. */
function fileOf(random: SeededRandom, models: readonly Model[]): object {
  const any = <T>(...items: readonly T[]): T[] => shuffled(random, items)
  const serviceOf = ({ name, ...model }: Model): object => ({
    image: `ok:v${model.version}`,
    environment: any('A=1', 'B=2'),
    volumes: any(`${name}-data:/data`, `${name}-archive:/archive`, `${name}-logs:/data/logs`),
    group_add: any('10', '20'),
    extra_hosts: any('one:192.0.2.1', 'two:192.0.2.2'),
    dns: model.dns,
    dns_opt: any('ndots:2', 'rotate'),
    configs: any({ source: `conf-${name}`, target: '/a' }, { source: `conf-${name}`, target: '/b' }),
    ports: any(`${8000 + model.port}:80`, `${8000 + model.port}:80/udp`, '90'),
    networks: {
      back: { aliases: any(`${name}1`, `${name}2`) },
      front: { ipv4_address: `10.9.0.${10 + model.address}` },
    },
    depends_on: model.needs,
    deploy: {
      ...(model.isGlobal ? { mode: 'global' } : { replicas: model.replicas }),
      labels: { [model.label]: '', 'io.swarmctl.http': `http://host${model.route}.test` },
      placement: { constraints: any('node.hostname==n1', 'node.platform.os==linux') },
      update_config: { monitor: '100ms', parallelism: 0 },
    },
  })
  return {
    services: Object.fromEntries(any(...models).map((model) => [model.name, serviceOf(model)])),
    networks: { back: {}, front: { ipam: { config: [{ subnet: '10.9.0.0/24', ip_range: '10.9.0.128/25' }] } } },
    volumes: Object.fromEntries(
      NAMES.flatMap((name) => ['data', 'archive', 'logs'].map((use) => [`${name}-${use}`, {}])),
    ),
    configs: Object.fromEntries(models.map(({ name, secret }) => [`conf-${name}`, { content: `text ${secret}` }])),
  }
}

type Edit = (models: readonly Model[], random: SeededRandom) => readonly Model[]

const ofFirst =
  (change: (model: Model, other: Model, random: SeededRandom) => Partial<Model>): Edit =>
  ([first, ...rest], random) => [{ ...first!, ...change(first!, rest[0]!, random) }, ...rest]

const anyClaim = (random: SeededRandom) => CLAIMS[random.below(CLAIMS.length)]!

/** Each of the first services takes a claim from the next. */
const rotate: Edit = (models, random) => {
  const [claim, count] = [anyClaim(random), 2 + random.below(2)]
  return models.map((model, at) => (at < count ? { ...model, [claim]: models[(at + 1) % count]![claim] } : model))
}

const FILE_EDITS: readonly Edit[] = [
  (models) => models,
  ofFirst(({ version }) => ({ version: version + 1 })),
  ofFirst(({ replicas }) => ({ replicas: 3 - replicas })),
  ofFirst(({ label }) => ({ label: `${label}x` })),
  ofFirst(({ dns }) => ({ dns: dns.toReversed() })),
  ofFirst(({ secret }) => ({ secret: secret + 1 })),
  ofFirst(({ name }) => ({ needs: NAMES.filter((other) => other < name) })),
  ofFirst(({ isGlobal }) => ({ isGlobal: !isGlobal })),
  ofFirst((_, other, random) => {
    const claim = anyClaim(random)
    return { [claim]: other[claim] }
  }),
  rotate,
  rotate,
  ([first, second, ...rest], random) => {
    const claim = anyClaim(random)
    const free = Math.max(...[first!, second!, ...rest].map((model) => model[claim])) + 1
    return [{ ...first!, [claim]: second![claim] }, { ...second!, [claim]: free }, ...rest]
  },
]

/** The flags, whether they replace the tasks, and whether the next deployment of the file replaces them again. */
function flagEdits({ name, port }: Model): readonly (readonly [string, boolean, boolean])[] {
  return [
    ['--label-add team=shop', false, false],
    ['--force', true, false],
    ['--env-rm A --env-add A=1', false, false],
    ['--env-add A=2', true, true],
    ['--group-rm 10 --group-add 10', false, false],
    ['--host-rm one --host-add one:192.0.2.1', false, false],
    ['--dns-option-rm rotate --dns-option-add rotate', false, false],
    ['--dns-add 192.0.2.1', true, true],
    [`--publish-rm 80 --publish-add ${8000 + port}:80`, false, false],
    ['--constraint-rm node.hostname==n1 --constraint-add node.hostname==n1', false, false],
    [
      `--mount-rm /data --mount-add src=shop_${name}-data,dst=/data,volume-label=com.docker.stack.namespace=shop`,
      false,
      false,
    ],
  ]
}

function isRefused(before: readonly Model[], after: readonly Model[]): boolean {
  const changesMode = after.some(({ name, isGlobal }) => before.find((one) => one.name === name)?.isGlobal !== isGlobal)
  return changesMode || CLAIMS.some((claim) => new Set(after.map((model) => model[claim])).size < after.length)
}

function tasksOf({ isGlobal, replicas }: Model): number {
  return isGlobal ? 1 : replicas
}

function expectedReplacements(before: readonly Model[], after: readonly Model[], drifted: string | undefined): object {
  const ofTasks = ({ version, dns, secret, port }: Model): string => JSON.stringify([version, dns, secret, port])
  return Object.fromEntries(
    after.flatMap((model) => {
      const old = before.find(({ name }) => name === model.name)!
      return model.name === drifted || ofTasks(old) !== ofTasks(model)
        ? [[model.name, Math.min(tasksOf(old), tasksOf(model))]]
        : []
    }),
  )
}

function claimsOf(shop: PlannedStack, name: string): readonly unknown[] {
  const { spec, endpoint } = shop.service(name)
  return [
    endpoint?.ports.filter(({ TargetPort }) => TargetPort === 80).map(({ PublishedPort }) => PublishedPort),
    spec.Labels?.['io.swarmctl.http'],
    endpoint?.virtualIps.find(({ address }) => address.startsWith('10.9.0.'))?.address,
  ]
}

async function runSeed(t: Test, seed: number): Promise<void> {
  const random = new SeededRandom(seed)
  const shop = await PlannedStack.start(t)
  let models: readonly Model[] = NAMES.map((name, at) => ({
    ...{ name, version: 1, replicas: 1 + random.below(2), isGlobal: random.below(4) === 0, label: 'mark', secret: 1 },
    ...{ dns: ['192.0.2.9', '192.0.2.8'], needs: [], port: at, route: at, address: at },
  }))
  t.same(await shop.deploy(fileOf(random, models)), { refusal: '', replaced: {} })
  let drifted: string | undefined
  for (let round = 1; round <= EDITS && t.passing(); round++) {
    if (!drifted && random.below(2) === 0) {
      const model = models[random.below(models.length)]!
      const [flags, replaces, drifts] = shuffled(random, flagEdits(model))[0]!
      const replaced = replaces ? { [model.name]: tasksOf(model) } : {}
      t.same(await shop.update(model.name, flags.split(' ')), { refusal: '', replaced }, `${round}: ${flags}`)
      if (drifts) drifted = model.name
    }
    const wanted = FILE_EDITS[random.below(FILE_EDITS.length)]!(shuffled(random, models), random)
    const file = fileOf(random, wanted)
    const { hasChanges: _, ...planned } = await shop.plan(file)
    const releases = shop.releases
    t.same(await shop.deploy(file), planned, `${round}: the deployment does what its plan has said`)
    if (isRefused(models, wanted)) {
      t.match(planned.refusal, /mode change is not allowed|in use by|requested by/)
      t.equal(shop.releases, releases)
      continue
    }
    t.same(planned, { refusal: '', replaced: expectedReplacements(models, wanted, drifted) })
    for (const { name, port, route, address } of wanted)
      t.same(claimsOf(shop, name), [
        [8000 + port, 8000 + port],
        `http://host${route}.test`,
        `10.9.0.${10 + address}/24`,
      ])
    ;[models, drifted] = [wanted, undefined]
    const [again, deployed] = [fileOf(random, models), shop.releases]
    t.same(await shop.plan(again), { refusal: '', replaced: {}, hasChanges: false })
    t.same([await shop.deploy(again), shop.releases], [{ refusal: '', replaced: {} }, deployed])
  }
}

for (const seed of SEEDS) t.test(`the plan tells the truth about each edit (seed ${seed})`, (t) => runSeed(t, seed))
