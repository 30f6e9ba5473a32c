// Where the lab finds an engine other than the machine's own, and Debian's mirror. Nothing is downloaded.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { unpackedEngines } from '../lab/engine-releases.ts'
import { projectRoot } from '../lab/layout.ts'
import { must } from '../lab/run.ts'

const silent = (): void => {}

t.test('an engine comes from a folder of unpacked packages, or of static programs', async (t) => {
  const dir = t.testdir({
    debian: { usr: { sbin: { dockerd: '' } } },
    docker: { usr: { bin: { dockerd: '' } } },
    static: { dockerd: '' },
    empty: {},
  })
  const folders = { n1: join(dir, 'debian'), n2: join(dir, 'docker'), n3: join(dir, 'static') }
  t.same(Object.fromEntries(await unpackedEngines(folders, silent)), folders)
  await t.rejects(unpackedEngines({ n1: join(dir, 'empty') }, silent), /there is no engine in .*empty/)
  await t.rejects(unpackedEngines({ n1: 'engine-29' }, silent), /neither a Debian release .* nor a folder/)
})

t.test("a release's engine is taken from the user's cache", async (t) => {
  const dir = t.testdir({ 'swarmctl-lab': { engines: { kept: { usr: { sbin: { dockerd: '' } } } } } })
  t.intercept(process, 'env', { value: { ...process.env, XDG_CACHE_HOME: dir } })
  t.same([...(await unpackedEngines({ n2: 'kept' }, silent))], [['n2', join(dir, 'swarmctl-lab/engines/kept')]])
})

t.test("Debian's mirror is the one in apt's sources", { skip: !existsSync('/usr/bin/apt-get') }, async (t) => {
  const dir = t.testdir({
    lists: {},
    'direct.list':
      'deb http://127.0.0.1/debian-security stable-security main\ndeb http://127.0.0.1/near/debian stable main\n',
    'listed.list': `deb mirror+file:${t.testdirName}/debian.list stable main\n`,
    'debian.list': '# the nearest first\nhttp://127.0.0.1/listed/debian/\n',
    ...Object.fromEntries(
      ['direct', 'listed'].map((name) => [
        `${name}.conf`,
        `Dir::Etc::SourceList "${t.testdirName}/${name}.list"; Dir::Etc::SourceParts "-"; Dir::State::Lists "${t.testdirName}/lists";`,
      ]),
    ),
  })
  const mirror = (name: string, MIRROR = ''): Promise<string> =>
    must(['bash', join(projectRoot, 'lab/debian-mirror.sh')], {
      env: { ...process.env, APT_CONFIG: join(dir, `${name}.conf`), MIRROR },
    })
  t.equal(await mirror('direct'), 'http://127.0.0.1/near/debian\n')
  t.equal(await mirror('listed'), 'http://127.0.0.1/listed/debian\n')
  t.equal(await mirror('direct', 'http://127.0.0.1/chosen'), 'http://127.0.0.1/chosen\n')
})
