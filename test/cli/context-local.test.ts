import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { contextFile } from '../../src/cli/docker/docker-config.ts'
import { swarmctl } from './compose-run.ts'

t.test('context ls --local lists what context use selects, and needs no daemon', async (t) => {
  const DOCKER_CONFIG = mkdtempSync(join(tmpdir(), 'contexts-'))
  t.teardown(() => rmSync(DOCKER_CONFIG, { recursive: true }))
  for (const Name of ['staging', 'prod']) {
    const file = contextFile(DOCKER_CONFIG, Name)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, JSON.stringify({ Name, Endpoints: { docker: { Host: `unix:///run/${Name}.sock` } } }))
  }
  await swarmctl(['context', 'use', 'prod'], { DOCKER_CONFIG })
  const { stdout } = await swarmctl(['context', 'ls', '--local'], { DOCKER_CONFIG })
  t.match(stdout, /^NAME +DOCKER ENDPOINT\ndefault *\nprod \* +unix:\/\/\/run\/prod.sock\nstaging +unix:\S+\n$/)
})
