import t from 'tap'
import { draftTag, parseSnapshot, type SnapshotSubject, tagsOf } from '../../src/api/backups/snapshot-tags.ts'

const ORIGIN = { clusterId: 'c1', writer: 'w1', runId: 'r1', number: 3 }
const LISTED = { id: 'a'.repeat(64), time: '2026-03-01T13:00:00.250123+01:00' }
const VOLUME: SnapshotSubject = {
  kind: 'volume',
  ...{ name: 'shop_data', line: 'l-1', stack: '', service: '', slot: 0, node: 'n1', sizeBytes: 0, isEmpty: true },
  labels: { 'a=b,c': ' ü%\n', empty: '' },
}

t.test('each kind of snapshot is read back as it was written', async (t) => {
  const subjects: readonly SnapshotSubject[] = [
    VOLUME,
    { ...VOLUME, mark: 'replaced', diskBytes: 0, fullBytes: 4096 },
    { ...VOLUME, mark: 'inconsistent' },
    { kind: 'state', uses: ['0123abcd', 'ffffffff'] },
    { kind: 'image', name: 'swarmctl.local/shop/web:1', imageId: `sha256:${'b'.repeat(64)}` },
  ]
  for (const subject of subjects) {
    const tags = tagsOf(ORIGIN, subject)
    t.notMatch(tags.join(''), /[,\s]/, 'restic would split or trim such a tag')
    const expected = { id: LISTED.id, timeMs: Date.UTC(2026, 2, 1, 12, 0, 0, 250), ...ORIGIN, ...subject }
    t.strictSame(parseSnapshot({ ...LISTED, tags: [...tags, "a user's tag"] }), expected)
  }
})

t.test('a draft counts as inconsistent until it has its real time', async (t) => {
  const tags = [...tagsOf(ORIGIN, VOLUME), draftTag(1_500)]
  const draft = { ...LISTED, time: '1970-01-01T00:00:00Z' }
  t.match(parseSnapshot({ ...draft, tags }), { mark: 'inconsistent', isDraft: true, timeMs: 1_500 })
  t.equal(parseSnapshot({ ...draft, tags: tags.slice(0, -1) }), undefined)
  t.strictSame(parseSnapshot({ ...LISTED, tags }), parseSnapshot({ ...LISTED, tags: tags.slice(0, -1) }))
})

t.test('a marked snapshot has a kind that 0.4.0 does not list', async (t) => {
  const kinds = tagsOf(ORIGIN, { ...VOLUME, mark: 'inconsistent' }).filter((tag) => tag.startsWith('kind='))
  t.same(kinds, ['kind=marked-volume'])
})

t.test('a snapshot of another program or format, or with invalid tags, is not ours', async (t) => {
  const tags = tagsOf(ORIGIN, VOLUME)
  const replacing = (tag: string) => ({ tags: [...tags.filter((one) => one.split('=')[0] !== tag.split('=')[0]), tag] })
  const changes = [
    ...[
      'swarmctl=2',
      'kind=other',
      'kind=marked-volume',
      'name=../etc',
      'name=',
      'number=-1',
      'size=1e9',
      'node=%1b',
      'stack=%ff',
      'label:a',
    ].map(replacing),
    { tags: [...tags, 'cluster=c2'] },
    { tags: [...tags, 'x'.repeat(300_000)] },
    { tags: null },
    { id: 'latest' },
    { time: 'March 2026' },
  ]
  for (const change of changes) t.equal(parseSnapshot({ ...LISTED, tags, ...change }), undefined)
  t.equal(parseSnapshot(null), undefined)
})
