import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import t from 'tap'
import { nameThisProcess, programName } from '../../src/lib/process/process-name.ts'

t.test('a process gets its name, and keeps its command line', async (t) => {
  const before = readFileSync('/proc/self/cmdline', 'utf8')
  nameThisProcess('swarmd-net')
  t.equal(readFileSync('/proc/self/comm', 'utf8'), 'swarmd-net\n')
  t.equal(readFileSync('/proc/self/cmdline', 'utf8'), before)
})

t.test('a message names the program of a process that Node.js has called MainThread', async (t) => {
  t.equal(await programName('MainThread', process.pid), basename(process.execPath))
  t.equal(await programName('nginx', process.pid), 'nginx')
  t.equal(await programName('MainThread', 0), 'MainThread', 'the process has ended')
})
