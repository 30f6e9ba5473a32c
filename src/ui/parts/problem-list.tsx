// Problems with their causes and what to do, as `swarmctl status` shows them.

import type { VNode } from 'preact'
import type { ProblemJson, ProblemObject } from '../../api/observe/problems.ts'
import { linkTo } from '../model/place.ts'
import { Ago } from './ago.tsx'
import { Card } from './card.tsx'
import { Command } from './command.tsx'
import { Icon } from './icon.tsx'
import { useShowMore } from './table.tsx'

/** Shows nothing if there is no problem. */
export function ProblemsCard({ problems }: { readonly problems: readonly ProblemJson[] }): VNode | null {
  if (problems.length === 0) return null
  return (
    <Card title="Problems">
      <ProblemList problems={problems} />
    </Card>
  )
}

export function ProblemList({ problems }: { readonly problems: readonly ProblemJson[] }): VNode {
  const [most, more] = useShowMore(problems.length, 5, 'problem')
  return (
    <>
      <ul class="problems">
        {problems.slice(0, most).map((problem) => (
          <Problem key={problem.Key} {...problem} />
        ))}
      </ul>
      {more}
    </>
  )
}

function Problem({
  Severity,
  Object: object,
  Stack,
  Summary,
  Cause,
  Advice,
  Command: line,
  Since,
}: ProblemJson): VNode {
  const link = linkOf(object, Stack)
  return (
    <li class={Severity}>
      <Icon name={Severity} />
      <div>
        <p class="summary">
          <span class="unseen">{Severity}: </span>
          <strong>{link && link !== location.hash ? <a href={link}>{Summary}</a> : Summary}</strong>
          {Since && (
            <span class="muted">
              began <Ago time={Since} />
            </span>
          )}
        </p>
        {Cause && <p>{Cause}</p>}
        <p class="sentence muted">{Advice}</p>
      </div>
      {line && <Command line={line} />}
    </li>
  )
}

function linkOf({ Type, ID, Name }: ProblemObject, stack: string): string {
  if (Type === 'node') return linkTo('node', ID)
  return Type === 'service' ? linkTo('service', Name) : stack && linkTo('stack', stack)
}
