// Some end-to-end files with every host on the engine of Debian sid and containerd's image store. `LAB_ENGINE=sid make e2e` runs them all.

import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { run } from '../../lab/run.ts'
import { mustDocker } from '../e2e/support/registry.ts'
import { bringUpSharedLab, FILE_TIMEOUT_MS, SHARED_LAB_VARIABLE } from '../e2e/support/shared-lab.ts'

/** Full paths, so that the runner counts these files among the inputs. */
const FILES = ['build/test/e2e/containers.test.js', 'build/test/e2e/compose.test.js']

process.env.LAB_ENGINE ||= 'sid'
t.setTimeout(FILES.length * FILE_TIMEOUT_MS)
const lab = await bringUpSharedLab((line) => t.comment(line))
t.teardown(() => lab.down())

t.test("every host has containerd's image store", async (t) => {
  for (const host of lab.hosts) {
    const info = await mustDocker(host, ['info', '--format', '{{.ServerVersion}} {{.DriverStatus}}'])
    t.match(info, 'io.containerd.snapshotter', `${host.name}: ${info.trim()}`)
  }
})

for (const file of FILES) {
  t.test(`${file} passes`, { timeout: FILE_TIMEOUT_MS }, async (t) => {
    // Without SOAK, a file runs the cases of `make test`.
    const env = {
      ...process.env,
      SOAK: '',
      TAP_TIMEOUT: String(FILE_TIMEOUT_MS / 1_000),
      [SHARED_LAB_VARIABLE]: lab.dir,
    }
    const argv = [process.execPath, join(projectRoot, file)]
    const { code, stdout, stderr } = await run(argv, { env, timeoutMs: FILE_TIMEOUT_MS })
    t.equal(code, 0, 'its exit code', { stdout, stderr })
  })
}
