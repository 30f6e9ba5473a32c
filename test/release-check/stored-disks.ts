// Hosts that an earlier version has left with their containers running, as after `swarmd` was stopped on all of them for an upgrade.

import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { mustDocker } from '../e2e/support/registry.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { storedFile } from '../support/stored-file.ts'
import { atStoredDate } from './stored-host.ts'

/** The folder of the lab that wrote the samples. The engine's records of containers name it. */
const STORED_LAB_DIR = '/tmp/stored-lab'

export interface StoredDisks {
  readonly file: string
  /** A lab's addresses follow from its name, so this is the name of the lab that wrote the sample. */
  readonly name: string
  readonly workers: number
}

/** Starts the sample's containers, and then this version's `swarmd`. What else the sample has lies in the lab's folder. */
export async function storedLab(t: Test, { file, name, workers }: StoredDisks): Promise<Lab> {
  const dir = defaultLabDir(name)
  t.teardown(() => Lab.down({ name, dir }))
  const lab = await Lab.up({ name, dir, managers: 1, workers, swarmd: false })
  const busybox = await Promise.all(lab.hosts.map(setEngineAside))
  await must(['tar', '-xzf', storedFile(file), '--numeric-owner', '-C', dir])
  await Promise.all(lab.hosts.map((host, at) => startContainers(host, dir, busybox[at]!)))
  await Promise.all(lab.hosts.map((host) => host.startSwarmd({ env: atStoredDate() })))
  await waitFor('a leader', async () => (await lab.host('n1').swarmctl(['node', 'ls'])).code === 0, 240_000)
  return lab
}

async function busyboxLayer(host: LabHost): Promise<string> {
  return (await mustDocker(host, ['image', 'inspect', '-f', '{{.GraphDriver.Data.UpperDir}}', 'busybox'])).trim()
}

/** Returns the folder with the files of the lab's busybox, which are not ours, so that a sample lacks them. */
async function setEngineAside(host: LabHost): Promise<string> {
  const { engineData } = host.paths
  const layer = await busyboxLayer(host)
  await host.stopEngine()
  renameSync(engineData, `${engineData}.lab`)
  return layer.replace(engineData, `${engineData}.lab`)
}

async function startContainers(host: LabHost, labDir: string, busybox: string): Promise<void> {
  const containers = join(host.paths.engineData, 'containers')
  const running = readdirSync(containers).filter((id) => {
    const file = join(containers, id, 'config.v2.json')
    const text = readFileSync(file, 'utf8').replaceAll(STORED_LAB_DIR, labDir)
    writeFileSync(file, text)
    return (JSON.parse(text) as { State: { Running: boolean } }).State.Running
  })
  const taskFiles = join(host.paths.dir, 'task-files')
  if (existsSync(taskFiles))
    await must(host.execArgv(['sh', '-ec', 'mkdir -p /run/swarmd; cp -a "$0" /run/swarmd', taskFiles]))
  await host.startNet()
  await host.startEngine()
  await must(['cp', '-a', `${busybox}/.`, await busyboxLayer(host)])
  if (running.length > 0) await mustDocker(host, ['start', ...running])
}
