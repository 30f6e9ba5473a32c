// The timer of docs/guides/from-git.md on a host, with a repository, a developer who pushes to it, and a receiver of its reports.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { RunResult } from '../../../lab/run.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { blocksOf, GuideReader } from '../support/guide-reader.ts'

export interface GitTimer {
  readonly developer: GuideReader
  readonly root: GuideReader
  readonly repository: string
  /** Commits and pushes the developer's folder. @returns the commit as the history shows it */
  push(subject: string, files?: Readonly<Record<string, string>>): Promise<string>
  /** one run of the service */
  tick(): Promise<RunResult>
  /** the reports that have arrived since the last call */
  reports(): readonly string[]
  /** state, cause and message of each release */
  history(): Promise<readonly string[]>
  /** the id of a service's running container */
  container(service: string): Promise<string>
  read(service: string, file: string): Promise<string>
}

export async function setUpTimer(t: Test, host: LabHost, env: NodeJS.ProcessEnv): Promise<GitTimer> {
  const block = blocksOf('docs/guides/from-git.md')
  const [developer, root] = [new GuideReader(host, env), new GuideReader(host, env)]
  t.teardown(() => root.type('rm -r /etc/swarmctl-deploy; swarmctl down -p shop'))

  const reports: string[] = []
  const socket = join(root.disk, 'ntfy')
  const receiver = createServer((request, response) => {
    void text(request).then((body) => response.end(String(reports.push(body))))
  })
  await once(receiver.listen(socket), 'listening')
  t.teardown(() => void receiver.close())

  const repository = join(developer.disk, 'shop.git')
  await root.type(`
    git config --system url.${developer.disk}/.insteadOf git@git.example.com:
    git config --system protocol.file.allow always
    git config --system user.name developer; git config --system user.email developer@example.com`)
  t.teardown(() => root.type(`git config --system --remove-section url.${developer.disk}/`))
  await developer.type(`git init -q --bare ${repository}; git init -q -b main; git remote add origin ${repository}`)

  await root.type(block('## Set it up'))
  root.append(block('Each project gets a file'))
  root.append(block('A report is a line'))
  root.append(`# /etc/swarmctl-deploy/report\nurl = http://localhost/topic\nunix-socket = ${socket}\n`)
  await root.type(block('Start the timer'))

  const container = async (service: string) =>
    (await mustDocker(host, ['ps', '-q', '-f', `name=^shop_${service}\\.`])).trim()
  return {
    developer,
    root,
    repository,
    push: (subject, files = {}) => {
      developer.write(files)
      return developer.type(
        `git add -A; git commit -q --allow-empty -m '${subject}'; git push -q origin main; git rev-parse --short=12 HEAD`,
      )
    },
    tick: () => root.start('swarmctl-deploy@shop'),
    reports: () => reports.splice(0),
    history: async () =>
      (await root.type(`swarmctl stack history --format '{{.State}} {{.Cause}} {{.Message}}' shop`)).split(/ *\n/),
    container,
    read: async (service, file) => (await mustDocker(host, ['exec', await container(service), 'cat', file])).trim(),
  }
}
