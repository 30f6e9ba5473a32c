// What `--build` makes of a Compose file before docker runs, and the names of built images. test/soak/images/build.test.ts runs the builds.

import { chmodSync, closeSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { builtImageName, builtPrefix, builtRepository, parseBuiltImage } from '../../src/api/images/built-image.ts'
import { fingerprint, imageContent } from '../../src/api/images/image-content.ts'
import { isImageReference } from '../../src/api/validation/image-reference.ts'
import { convertSecrets } from '../../src/cli/compose/convert-objects.ts'
import { loadCompose } from '../../src/cli/compose/load.ts'
import { writeConfig } from '../../src/cli/compose/write-config.ts'
import { recipeOf } from '../../src/cli/images/build-service.ts'
import { modelForBuilds } from '../../src/cli/images/build-stack.ts'
import { findBuilder } from '../../src/cli/images/builder.ts'
import { imageViolations } from '../../src/manager/rbac/rules/service-rules.ts'
import type { Scope } from '../../src/manager/rbac/rules/violation.ts'

const load = (texts: readonly string[], { isBuilding = true, directory = '/project' } = {}) =>
  loadCompose(
    texts.map((text) => ({ name: 'a.yml', text, path: join(directory, 'a.yml') })),
    { directory, environment: { GIVEN: 'from outside', TOKEN: 'hush' }, envFiles: [], isBuilding },
  )
const web = (build: string, rest = ''): string => `services:\n  web:\n    build: ${build}\n${rest}`
const callOf = (...texts: readonly string[]) => recipeOf('shop', load(texts).model, 'web').call

t.test('each key of build becomes one argument, whatever it contains', async (t) => {
  const build = `
      context: -app
      dockerfile: ../docker/Dockerfile
      target: --push
      args: ['A=$$(id); "x" y', GIVEN, UNSET, EMPTY=]
      labels: {team: a b}
      secrets: [token, {source: key, target: 'a,b'}]
      ssh: [default, git=id_ed25519]
      additional_contexts: {lib: ../lib, base: 'docker-image://busybox'}
      cache_from: ['type=gha']
      cache_to: ['type=inline']
      no_cache_filter: deps
      extra_hosts: {db: 10.0.0.1}
      network: none
      shm_size: 64m
      ulimits: {nproc: {soft: 9, hard: 9}, nofile: {soft: 1, hard: 2}}
      entitlements: [network.host]
      privileged: true
      no_cache: true
      pull: 'true'`
  const file = web(build, 'secrets:\n  token: {environment: TOKEN}\n  key: {file: key.txt}\n')
  const printed = callOf(writeConfig(load([file]).model).replace('$(', '$$$('))
  const lost = callOf(file).flags.filter((flag) => !printed.flags.includes(flag))
  t.same(lost, ['--shm-size=64m'], '`stack config` leaves out only what `docker stack config` does')
  t.strictSame(callOf(file), {
    context: '/project/-app',
    dockerfile: undefined,
    environment: { SWARMCTL_BUILD_SECRET_0: 'hush' },
    files: [],
    flags: [
      ...['--file=/project/docker/Dockerfile', '--target=--push'],
      ...['--build-arg=A=$(id); "x" y', '--build-arg=GIVEN=from outside', '--build-arg=EMPTY=', '--label=team=a b'],
      ...['--secret=id=token,env=SWARMCTL_BUILD_SECRET_0', '--secret="id=a,b",src=/project/key.txt'],
      ...['--ssh=default', '--ssh=git=/project/id_ed25519'],
      ...['--build-context=lib=/lib', '--build-context=base=docker-image://busybox'],
      ...['--cache-from=type=gha', '--cache-to=type=inline', '--no-cache-filter=deps', '--add-host=db:10.0.0.1'],
      ...['--network=none', '--shm-size=64m', '--ulimit=nproc=9:9', '--ulimit=nofile=1:2'],
      ...['--allow=network.host', '--allow=security.insecure', '--no-cache', '--pull'],
    ],
  })
  t.match(callOf(web('{dockerfile_inline: FROM a}')), {
    context: '/project',
    flags: ['--file=-'],
    dockerfile: 'FROM a',
  })
  t.match(callOf(web('{context: "https://example.com/a.git#main", dockerfile: b}')), {
    context: 'https://example.com/a.git#main',
    flags: ['--file=b'],
  })
})

t.test('a context leads from the file that names it, also if a later file adds keys', async (t) => {
  const directory = t.testdir({ sub: { 'base.yml': web('app') } })
  const extending = web('{target: prod}', '    extends: {file: sub/base.yml, service: web}\n')
  t.match(recipeOf('shop', load([extending], { directory }).model, 'web').call, {
    context: join(directory, 'sub/app'),
    flags: ['--target=prod'],
  })
  t.same(callOf(web('{args: [A=1, B=1]}'), web('{args: {B: 2}}')).flags, ['--build-arg=A=1', '--build-arg=B=2'])
})

t.test('what a build cannot do is refused with its place, or named in a warning', async (t) => {
  const refusals: readonly (readonly [string, RegExp])[] = [
    [web('{dockerfile: a, dockerfile_inline: b}'), /^a.yml:3:\d+: .*dockerfile_inline conflict/],
    [web('{secrets: [key]}'), /secret key: it is not defined/],
    [web('{secrets: [key]}', 'secrets:\n  key: {external: true}'), /secret key: only the cluster has its value/],
    [web('{additional_contexts: {a: "service:b"}}'), /cannot use service:b as a context/],
    [web('{platforms: [a, b, c, d, e]}'), /more than 4 platforms/],
    [web('{platforms: ["linux/amd64,linux/arm64"]}'), /invalid platform/],
    [web('{args: {A: "\\0"}}'), /zero byte/],
  ]
  for (const [text, message] of refusals) t.throws(() => callOf(text), message)
  const ignored = web('{tags: [a], sbom: true, provenance: true, isolation: b, target: c}')
  t.same(
    load([ignored]).warnings.map((text) => /ignoring services.web.build.(\w+)/.exec(text)?.[1]),
    ['tags', 'sbom', 'provenance', 'isolation'],
  )
  t.same(load([ignored], { isBuilding: false }).warnings, ['Ignoring unsupported options: build\n'])
})

t.test('a secret that only builds use stays out of the cluster', async (t) => {
  const rest =
    '    secrets: [both]\n    pull_policy: build\nsecrets: {token: {file: a}, both: {file: b}, spare: {file: c}}'
  const model = modelForBuilds('shop', load([web('{secrets: [token, both]}', rest)]).model)
  t.same([...model.secrets.keys()], ['both', 'spare'])
  t.equal(model.services.get('web')?.pull_policy, undefined)
})

t.test('each build and the cluster get the same bytes of a secret that can be read only once', async (t) => {
  const bytes = Buffer.from([0x61, 0, 0xff])
  const descriptor = openSync(join(t.testdir({ key: bytes }), 'key'), 'r')
  t.teardown(() => closeSync(descriptor))
  const file = web('{secrets: [key]}', `secrets: {key: {file: /dev/fd/${descriptor}}}`)
  t.equal(convertSecrets('shop', load([file]).model)[0]?.Data, bytes.toString('base64'))
  // Linux opens a regular file anew at this path, so only a changed file shows a second read.
  writeFileSync(join(t.testdirName, 'key'), '')
  const { flags, files } = callOf(file)
  t.strictSame({ flags, files }, { flags: ['--secret=id=key,src=/dev/fd/3'], files: [bytes] })
})

t.test('the name of an image changes with its layers, settings and platform, but not with its time', async (t) => {
  const image = {
    os: 'linux',
    architecture: 'amd64',
    rootfs: { diff_ids: ['a'] },
    config: { Labels: { a: '1', b: '2' } },
  }
  const of = (over: object): string => fingerprint(imageContent({ ...image, ...over }))
  t.equal(of({}), '6pbghtcogytt9vvtd61znhbel', 'stored names depend on this recipe')
  t.equal(of({ created: 'later', config: { Labels: { b: '2', a: '1' }, Cmd: null, User: '' } }), of({}))
  const others = [
    {},
    { architecture: 'arm64' },
    { rootfs: { diff_ids: ['b'] } },
    { config: { ...image.config, Cmd: ['a'] } },
  ]
  t.equal(new Set(others.map(of)).size, others.length)
})

t.test('every stack has valid names of its own, and a deployer runs no other stack’s image', async (t) => {
  const stacks = ['shop', 'Shop', 'shop_', 'a__b', '-', 'ü', 'a/b', 'x'.repeat(255), builtPrefix('Shop').split('/')[1]!]
  t.equal(new Set(stacks.map(builtPrefix)).size, stacks.length)
  const fingerprints = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(25))
  for (const stack of stacks) {
    const built = { repository: builtRepository(stack, 'Web.'), fingerprints }
    const name = builtImageName(built)
    t.ok(isImageReference(name))
    t.same(parseBuiltImage(name), built)
    const refused = (image: string): boolean => imageViolations(image, { stack: 'shop' } as Scope).length > 0
    t.same([refused(name), refused(`docker.io/${name}`)], [stack !== 'shop', true], stack)
  }
})

// The real docker would ask the engine of the machine that runs the tests.
const DOCKER = `#!/bin/sh
[ "$1" != context ] || printf "$CONTEXTS"
[ "$1" = version ] || exit 1
case "$DOCKER_CONTEXT" in
  colima | remote) DOCKER_HOST=$DOCKER_CONTEXT ;;
  prod | node) DOCKER_HOST=cluster ;;
esac
case "$DOCKER_HOST/$LOCAL" in
  cluster/*) echo '{"Client":{"Version":"20.10.1"},"Server":{"Os":"linux","Arch":"manager","Components":[{"Name":"swarmd"}]}}' ;;
  /) echo '{"Server":null}'; echo Cannot connect >&2; exit 1 ;;
  *) echo '{"Client":{"Version":"28.0.0"},"Server":{"Os":"linux","Arch":"'"\${DOCKER_HOST:-local}"'"}}' ;;
esac`

t.test('a build runs where docker points; if that is the cluster, this machine comes first', async (t) => {
  const PATH = t.testdir({ docker: DOCKER })
  chmodSync(join(PATH, 'docker'), 0o755)
  const find = (environment: object, isAdmin = true) => findBuilder({ PATH, ...environment }, async () => isAdmin)
  t.match(await find({ DOCKER_HOST: 'other', LOCAL: '1' }), { platform: 'linux/other', hasBuildx: false })
  t.match(await find({ DOCKER_HOST: 'cluster', LOCAL: '1' }), { platform: 'linux/local' })
  t.match(await find({ DOCKER_HOST: 'cluster' }), { platform: 'linux/manager', environment: { DOCKER_BUILDKIT: '1' } })
  await t.rejects(find({ DOCKER_HOST: 'cluster' }, false), /docker reaches none: Cannot connect$/)
  await t.rejects(find({}), /docker reaches none: Cannot connect\nAn admin can build on a manager/)
  const contexts = (current: string) =>
    ['colima unix:///c', 'default unix:///d', 'node unix:///n', 'prod ssh://p', 'remote tcp://r']
      .map((line) => `${line.startsWith(current)} ${line}\\r\\n`)
      .join('')
  for (const [current, LOCAL, engine] of [
    ['colima', '1', 'colima'],
    ['prod', '', 'colima'],
    ['node', '', 'colima'],
    ['remote', '1', 'local'],
  ] as const) {
    const builder = await find({ DOCKER_CONTEXT: 'prod', CONTEXTS: contexts(current), LOCAL })
    t.equal(builder.platform, `linux/${engine}`, `with the current context ${current}`)
  }
  await t.rejects(find({ PATH: join(PATH, 'empty') }), /there is no docker in PATH/)
})
