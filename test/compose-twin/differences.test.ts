// The manual has the twin's table of differences, and no row of it hides a fault that the twin is there to find.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { withTables } from '../support/doc-tables.ts'
import type { Command } from './commands.ts'
import { DIFFERENCES, differenceTables } from './differences.ts'
import { mismatches, type Outcome, type ServiceFacts } from './facts.ts'
import type { Project, Role, Service } from './project.ts'
import { caseOf } from './run-case.ts'

const service = (name: string, role: Role): Service => ({
  name,
  role,
  profile: undefined,
  hasRestartPolicy: false,
  value: '1',
  volumes: [],
  hasAnonymousVolume: true,
  dependencies: [],
})
const PROJECT: Project = {
  files: { 'compose.yaml': [service('db', 'server')], 'extra.yaml': [service('job', 'job')] },
  hasNetwork: false,
}
const RUNS: ServiceFacts = { exists: true, running: 1, starts: [], container: 'old' }
const ENDED: ServiceFacts = { ...RUNS, running: 0 }
const ABSENT: ServiceFacts = { ...ENDED, exists: false, container: undefined }
const RAN: ServiceFacts = { ...ENDED, starts: ['1'] }

function facts({ db = RUNS, job = ENDED, data = ['rows'], code = 0 } = {}): Outcome {
  return { code, services: { db, job }, runs: [], volumes: { db: data, job: [] } }
}

function isAllowed(typed: Partial<Command>, compose: Outcome, swarmctl: Outcome, before = facts()): boolean {
  const command: Command = {
    verb: 'up',
    files: ['compose.yaml', 'extra.yaml'],
    profiles: [],
    flags: [],
    names: [],
    ...typed,
  }
  const step = {
    project: PROJECT,
    command,
    before: { compose: before, swarmctl: before },
    after: { compose, swarmctl },
  }
  return mismatches(step.after).every((one) => DIFFERENCES.some(({ allows }) => allows?.(one, step)))
}

t.test('the manual has the table that `make docs` writes', async (t) => {
  const page = readFileSync('docs/reference/compose-commands.md', 'utf8')
  t.equal(page, withTables(page, differenceTables()))
})

t.test('a seed always gives the same case', async (t) => {
  t.strictSame(caseOf(7), caseOf(7))
  t.strictNotSame(caseOf(7), caseOf(8))
})

t.test('a completed job may rest only if nobody has asked for it, and may never run more often', async (t) => {
  t.ok(isAllowed({}, facts({ job: RAN }), facts()))
  t.notOk(isAllowed({ names: ['job'] }, facts({ job: RAN }), facts()))
  t.notOk(isAllowed({ verb: 'restart' }, facts({ job: RAN }), facts()))
  t.notOk(isAllowed({}, facts({ job: { ...RAN, container: 'new' } }), facts()))
  t.notOk(isAllowed({}, facts(), facts({ job: RAN })))
  t.notOk(isAllowed({}, facts({ job: RAN }), facts({ job: { ...RAN, starts: ['1', '1'] } })))
})

t.test('only `down -v` of its own file may delete the anonymous volume of a removed service', async (t) => {
  const [left, lost] = [facts({ db: ABSENT }), facts({ db: ABSENT, data: [] })]
  t.ok(isAllowed({ verb: 'down', flags: ['--volumes'] }, left, lost, left))
  t.notOk(isAllowed({ verb: 'down', flags: ['--volumes'], files: ['extra.yaml'] }, left, lost, left))
  t.notOk(isAllowed({ verb: 'down' }, left, lost, left))
  t.notOk(isAllowed({ verb: 'rm', flags: ['--volumes'] }, left, lost, left))
  t.notOk(isAllowed({ flags: ['--force-recreate'] }, facts(), facts({ data: [] })))
})

t.test('`rm` may keep only a service that has ended by itself', async (t) => {
  const [removed, stopped] = [facts({ job: ABSENT }), facts({ job: { ...ENDED, isStopped: true } })]
  t.ok(isAllowed({ verb: 'rm' }, removed, facts()))
  t.notOk(isAllowed({ verb: 'rm' }, removed, stopped, stopped))
  t.notOk(isAllowed({ verb: 'rm', flags: ['--stop'] }, removed, facts()))
  t.notOk(isAllowed({ verb: 'rm' }, facts(), removed))
})

t.test('a command may fail only for a service that has failed or is missing', async (t) => {
  const missing = facts({ job: ABSENT })
  t.ok(isAllowed({ verb: 'start', names: ['job'] }, missing, { ...missing, code: 1 }, missing))
  t.notOk(isAllowed({ verb: 'start', names: ['db'] }, missing, { ...missing, code: 1 }, missing))
  t.notOk(isAllowed({}, facts(), facts({ code: 1 })))
})
