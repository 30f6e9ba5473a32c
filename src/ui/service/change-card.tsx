// Who has changed which fields of a service, from the audit log.

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { AuditLine } from '../../api/cluster/audit.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { sleep } from '../../lib/time/clock.ts'
import { clock } from '../client/clock.ts'
import { byLines, openStream } from '../client/open-stream.ts'
import { apiPath, type Loaded } from '../client/use-json.ts'
import { changeText } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { Table, useShowMore } from '../parts/table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'

const RECORDS_MAX = 100
const RETRY_MS = 5_000

export function ChangeCard({ service: { Name } }: { readonly service: OverviewService }): VNode {
  const object = `service/${Name}`
  const records = useAudit(object)
  const [most, more] = useShowMore(records.value?.length ?? 0, 6, 'record')
  const show = (list: readonly AuditLine[]): VNode =>
    list.length === 0 ? (
      <p class="empty">The audit log has no record of this service.</p>
    ) : (
      <Table label="changes" columns={['When', 'User', 'From', 'What']}>
        {list.slice(0, most).map((record) => (
          <Change key={record.ID} record={record} name={Name} />
        ))}
      </Table>
    )
  return (
    <Card title="Changes" tools={<Command line={shellText(['swarmctl', 'audit', object])} />}>
      <WhenLoaded loaded={records}>{show}</WhenLoaded>
      {more}
    </Card>
  )
}

function Change({ record, name }: { readonly record: AuditLine; readonly name: string }): VNode {
  const { Time, User, As, From, Node, Outcome, Reason } = record
  const { action, fields } = changeText(record, name)
  return (
    <tr>
      <td class="muted">
        <Ago time={Time} />
      </td>
      <td>{As === undefined ? User : `${User} as ${As}`}</td>
      <td>{From.startsWith('/') ? Node : From}</td>
      <td class="prose">
        {action} {Outcome !== 'done' && <Badge word={Outcome} tone="warning" />} <span class="muted">{Reason}</span>
        {fields.map((field) => (
          <>
            {' '}
            <code class="chip">{field}</code>
          </>
        ))}
      </td>
    </tr>
  )
}

/** The audit records of an object, the newest first. */
function useAudit(object: string): Loaded<readonly AuditLine[]> {
  const [loaded, setLoaded] = useState<Loaded<readonly AuditLine[]>>({})
  useEffect(() => {
    const stop = new AbortController()
    const path = apiPath`/swarmd/audit?object=${object}`
    const follow = async (): Promise<void> => {
      // A followed audit log without records sends nothing, so a first request without `follow` finds out whether the log is empty.
      let isEmpty = true
      const onData = (): void => {
        isEmpty = false
      }
      const first = await openStream({ kind: 'get', path: `${path}&tail=1` }, onData, stop.signal).ended
      if (isEmpty && first.error === undefined) setLoaded({ value: [] })
      while (!stop.signal.aborted) {
        let value: readonly AuditLine[] = []
        const onLines = (lines: readonly string[]): void => {
          value = [...lines.map((line) => JSON.parse(line) as AuditLine).reverse(), ...value].slice(0, RECORDS_MAX)
          setLoaded({ value })
        }
        // An empty log sends nothing, so an earlier error is cleared when the new stream has stayed open this long.
        const silence = clock.setTimer(RETRY_MS, () => setLoaded({ value }))
        const request = { kind: 'get', path: `${path}&tail=${RECORDS_MAX}&follow=1` } as const
        const { error } = await openStream(request, byLines(onLines), stop.signal).ended
        silence.cancel()
        if (!stop.signal.aborted) setLoaded((last) => ({ ...last, error }))
        await sleep(clock, RETRY_MS, stop.signal)
      }
    }
    void follow()
    return () => stop.abort()
  }, [object])
  return loaded
}
