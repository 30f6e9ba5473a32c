// What `compose cp`, `up` and `--send` do with names that are not UTF-8, and what a copy leaves and says when it is cut short.

import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { productNode } from '../../../lab/product-node.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'

const place = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }
t.setTimeout(1_200_000)
t.teardown(() => Lab.down(place))
const cluster = await Cluster.form(await Lab.up({ ...place, managers: 1, workers: 0 }), 'swarmd')
const server = cluster.lab.host('n1')
const OPTIONS = { timeout: 400_000 }
const BOX = 'image: busybox, pull_policy: never, stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}'
const UP = 'swarmctl up -q --resolve-image never'
const [CP, EXEC] = ['swarmctl compose cp', 'swarmctl compose exec -T app']
const NAMES = String.raw`one=$(printf 'M\374ller'); two=$(printf 'M\366ller')`

t.test('names in Latin-1 travel in packs, fills, copies and edits', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'latin', server, server)
  const type = (script: string): Promise<string> => user.type(`${NAMES}; ${script}`)
  user.write({ 'compose.yaml': `services: {app: {${BOX}, volumes: [./data:/data, './conf:/conf:ro']}}` })
  await type(`mkdir data; echo 1 >data/$one; echo 2 >data/$two; ln -s $one data/link; cp -a data conf; ${UP}`)
  await type(`${CP} data app:/data/$one.d; ${CP} app:/data/$one.d back; ${CP} app:/conf packed`)
  t.equal(await type('for copy in back packed; do diff -r --no-dereference data $copy; done'), '')
  t.match(await type(`${CP} app:/data/$two $two && cat $two || true`), /^2$|the engine has sent no file/)
  t.match(await type(`echo 3 >data/$one; ${UP}`), /lacks changes in .\/data: M\\udcfcller\./)
  await type(`${UP} --send ./data`)
  t.match(await type(`${EXEC} cat /data/link`), /^3\n?$/)
})

t.test('cp says what the next container will lack, and kill -s what this one lacks', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'lacking', server, server)
  const volumes = `volumes: [data:/data, './a.conf:/a.conf:ro']`
  user.write({ 'compose.yaml': `services: {app: {${BOX}, ${volumes}}}\nvolumes: {data: }`, 'a.conf': '1' })
  await user.type(`${UP}; ${EXEC} sh -c 'ln -s /data /in; ln -s /tmp /data/out'`)
  for (const path of ['/data', '/in/new']) t.equal(await user.type(`${CP} a.conf app:${path}`), '', path)
  for (const path of ['/tmp', '/data/out/new'])
    t.match(await user.type(`${CP} a.conf app:${path}`), /"\/tmp\/.*next container of app will lack the copy/, path)
  user.write({ 'a.conf': '2' })
  t.match(await user.type('swarmctl compose kill -s CONT app'), 'have not arrived: ./a.conf')
})

t.test('a copy that is cut short leaves no draft, and says what is incomplete', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'cut', server, server)
  user.write({ 'compose.yaml': `services: {app: {${BOX}, volumes: [data:/data]}}\nvolumes: {data: }` })
  await user.type(`${UP}; ${EXEC} sh -c 'mkdir /d; echo a >/d/a; truncate -s 20G /d/b'`)
  // The shell's function would put a subshell between the signal and the program.
  const program = `${productNode} ${user.program} -H unix://${server.paths.swarmdSocket} compose cp`
  const cut = (copy: string, hasBegun: string, end: string, first = ':'): Promise<string> =>
    user.type(
      `rm -rf out; ${first}; ${program} ${copy} & copy=$!; until ${hasBegun}; do sleep .05; done; ${end}; wait $copy || echo "code $?"`,
    )
  const hasDraft = `find out -name '.*' -size +8 2>/dev/null | grep -q .`
  const left = 'copy in ".*/out" is incomplete: it has got 1 whole file.*\n'
  for (const [signal, code] of Object.entries({ INT: 130, TERM: 143, HUP: 129 })) {
    t.match(
      await cut('app:/d out', hasDraft, `kill -${signal} $copy`),
      new RegExp(`interrupted\n.*${left}code ${code}`),
    )
    t.match(await user.type('ls -A out'), /^a\n?$/, signal)
  }
  // The engine lets no exec begin while it unpacks.
  const hasArrived = `test -e $(docker volume inspect -f '{{.Mountpoint}}' cut_data)/compose.yaml`
  const halfArchive = 'mkfifo pipe; exec 3<>pipe; tar -c compose.yaml | head -c 520 >&3'
  t.match(
    await cut('- app:/data <pipe', hasArrived, 'kill $copy', halfArchive),
    /interrupted\nThe copy in cut_app.1:\/data may be incomplete.*\ncode 143/,
  )
  const full = `mkdir -p out; mount -t tmpfs -o size=1m tmpfs out; ${CP} app:/d/. out || echo "code $?"; ls -A out; umount out`
  t.match(await user.type(full), new RegExp(`ENOSPC.*\n.*${left}code 1\na\n?$`))
})
