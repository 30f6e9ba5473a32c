// `compose config --no-interpolate` keeps a variable in any field, and its output means what the files mean.

import t from 'tap'
import { project } from './up-project.ts'

/** `@NAME` stands for a variable in braces. */
const braced = (text: string): string => text.replace(/@([A-Z]+(?::-[\w./]+)?)/g, (_, inside) => `$\{${inside}}`)

const FILES = {
  'compose.yaml': braced(`include: [db/compose.yaml]
services:
  web:
    image: "web:@TAG"
    command: sh -c "echo $$HOME" @WORDS
    ports: ["@PORT:-3000:3000", "81:81", "@WHOLEPORT", {target: "@N", published: "@RANGE"}]
    volumes: ["@DATA:-./data:/data:ro", "rows:/rows:@ACCESS", "@MOUNT", "./old:/replaced", {type: tmpfs, target: /t, tmpfs: {size: "@SIZE", mode: "@MODE"}}]
    init: "@YES"
    mem_limit: "@SIZE"
    cpus: "@N"
    stop_grace_period: "@TIME"
    ulimits: {nofile: "@N", nproc: {soft: "@N", hard: "@N"}}
    healthcheck: {test: "true", interval: "@TIME", retries: "@N"}
    environment: ["A=@TAG", "@PAIR", BARE]
    labels: ["router.@TAG.rule=x"]
    env_file: [{path: "@TAG.env", required: "@YES"}]
    extra_hosts: ["@HOST"]
    depends_on: ["@DB"]
    networks: ["@NET"]
    secrets: [{source: key, mode: "@MODE"}]
    deploy: {replicas: "@N", update_config: {order: "@ORDER", max_failure_ratio: "@N"}}
  tool: {image: tool, profiles: [tools]}
volumes: {rows: {external: "@YES"}}
networks: {front: {internal: "@YES"}}
secrets: {key: {file: "@KEY"}}`),
  'compose.override.yaml': braced('services: {web: {ports: ["@N:82"], volumes: ["@DATA:-./new:/replaced"]}}'),
  'db/compose.yaml': braced('services: {db: {image: db, volumes: ["./@TAG:/db"]}}'),
}

const VALUES = `TAG=v1
WORDS=a b
WHOLEPORT=127.0.0.1:90:90/udp
N=2
RANGE=8000-8001
ACCESS=ro
MOUNT=/srv:/srv
SIZE=64m
MODE=0440
YES=true
TIME=5s
PAIR=B=b
BARE=bare
HOST=a:10.0.0.1
DB=db
NET=front
ORDER=start-first
KEY=/etc/key`

t.test('the output has no value, and gives the same project once the variables are set', async (t) => {
  const { run, write } = await project(t, FILES)
  t.match(await run('compose', 'config', '--no-interpolate', '-o', 'whole.yaml'), { exitCode: 0, stderr: /^$/ })
  const before = await run('compose', 'config', '--no-interpolate')
  write({ '.env': VALUES, 'v1.env': 'C=c' })
  t.equal((await run('compose', 'config', '--no-interpolate')).stdout, before.stdout)
  const configOf = async (...files: readonly string[]): Promise<unknown> => {
    const { stdout, stderr } = await run('compose', '--profile', 'tools', ...files, 'config', '--format', 'json')
    t.equal(stderr, '')
    // Merging sorts the ports and mounts by their text, which is another one with variables.
    const sorted = (items: readonly unknown[]): readonly string[] => items.map((item) => JSON.stringify(item)).sort()
    return JSON.parse(stdout, (key, value) =>
      ['ports', 'volumes'].includes(key) && Array.isArray(value) ? sorted(value) : value,
    )
  }
  t.strictSame(await configOf('-f', 'whole.yaml'), await configOf())
})

t.test('the lists keep variables too, and have all profiles', async (t) => {
  const { run } = await project(t, FILES)
  const lists = []
  for (const flag of ['--services', '--images', '--volumes', '--networks', '--profiles'])
    lists.push((await run('compose', 'config', '--no-interpolate', flag)).stdout)
  t.strictSame(lists, ['db\ntool\nweb\n', 'db\nweb:@TAG\ntool\n', 'rows\n', '@NET\ndefault\n', 'tools\n'].map(braced))
})

t.test('a value without a variable is still checked', async (t) => {
  const { run, write } = await project(t, { 'compose.yaml': '' })
  for (const key of ['init: maybe', 'ports: ["$$x:80"]', 'ports: $PORTS', 'imag: $IMAGE']) {
    write({ 'compose.yaml': `services: {web: {${key}}}` })
    t.match(await run('compose', 'config', '--no-interpolate'), { exitCode: 1, stderr: 'compose.yaml:1:' }, key)
  }
})
