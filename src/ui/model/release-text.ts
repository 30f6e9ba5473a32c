// What a release has done, in one line.

import type { ReleaseJson } from '../../api/releases/json.ts'
import { shortName } from './snapshot.ts'

type Summarised = Pick<ReleaseJson, 'Stack' | 'Cause' | 'Message' | 'Restores'> & {
  readonly Steps: readonly Pick<ReleaseJson['Steps'][number], 'Action' | 'Service'>[]
}

export function summaryOf({ Stack, Cause, Message, Restores, Steps }: Summarised): string {
  if (Message) return Message
  const namesOf = (...actions: readonly string[]): string =>
    Steps.filter(({ Action }) => actions.includes(Action))
      .map(({ Service }) => shortName(Service, Stack))
      .join(', ')
  const [changed, removed] = [namesOf('create', 'update'), namesOf('remove')]
  const done = (verb: string): string => {
    if (removed === '') return `${verb} ${changed}`
    return changed === '' ? `Removed ${removed}` : `${verb} ${changed}; removed ${removed}`
  }
  const texts: Readonly<Record<ReleaseJson['Cause'], string>> = {
    deploy: done('Deployed'),
    change: done('Changed'),
    scale: done('Scaled'),
    rollback: `Rolled back to release ${Restores}`,
    restore: done('Restored'),
    'take-back': `Taken back to release ${Restores}`,
    found: 'The stack as it was before its first release',
  }
  return texts[Cause]
}
