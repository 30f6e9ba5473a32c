// The twin's list of differences equals that of the documents, and hides none of the defects that it is there to find.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { DIFFERENCES, differingLines, PEER_DIFFERENCES, unexplained } from './differences.ts'
import { readRecording } from './recording.ts'

t.test('each difference has a row with a reason in docs/reference/compatibility.md', async (t) => {
  const [, section = ''] =
    /## Inside a container\n(.*?)\n## /s.exec(readFileSync('docs/reference/compatibility.md', 'utf8')) ?? []
  const rows = section.split('\n').map((line) => line.split('|').map((cell) => cell.trim()))
  for (const { title } of [...DIFFERENCES, ...PEER_DIFFERENCES])
    t.ok(rows.find(([, first]) => first === title)?.[4], title)
})

t.test('a known fact with a wrong value is not explained', async (t) => {
  const { facts } = readRecording()
  const wrong = {
    'task: resolv.conf': 'nameserver 169.254.77.53',
    'task: mount /etc/hosts': 'memory ro',
    'task: eth0': 'ADDRESS',
    'task: link names': 'eth0',
    'task: SOA shop.test': 'ENODATA',
    'task: TTL shop.test': '60',
    'plain-port: own name': '::ffff:OWN@twin-front',
    'plain-bridge-first: own name': 'ADDRESS',
    'plain-bridge-first: A store': 'ENOTFOUND',
    'plain-bridge-first: a further fact': 'yes',
  }
  t.equal(unexplained(differingLines(facts, { ...facts, ...wrong })).length, Object.keys(wrong).length)
})
