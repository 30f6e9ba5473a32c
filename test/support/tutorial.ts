// Reads the steps of docs/guides/tutorial.md or of the README, and compares their outputs with real ones.

export type TutorialStep =
  | { readonly kind: 'command'; readonly line: string; readonly output: string }
  /** a YAML block whose first line is a comment with its name */
  | { readonly kind: 'file'; readonly name: string; readonly text: string }
  /** the comment `<!-- power off HOST -->`, or `on` */
  | { readonly kind: 'power'; readonly host: string; readonly isOn: boolean }

const PARTS = /^```(console|yaml)\n([\s\S]*?)^```|^<!-- power (on|off) (\w+) -->/gm
const COMMAND = /^\w+\$ (.*)\n((?:(?!\w+\$ ).*\n)*)/gm

/** What differs from run to run. Any manager may be the leader. */
const VARYING: readonly (readonly [RegExp, string])[] = [
  [/\b(?:[a-z0-9]{25}|^[a-z0-9]{12})\b/gm, 'ID'],
  [/\d{4}-\d\d-\d\d(?: \d\d:\d\d:\d\dZ)?/g, 'TIME'],
  [/\b(?:Leader|Reachable) +\d\S+ +\d\S+/g, 'MANAGER AND VERSIONS'],
  [/[ \t]+/g, ' '],
  [/ $/gm, ''],
]

export function tutorialSteps(page: string): readonly TutorialStep[] {
  return [...page.matchAll(PARTS)].flatMap(([, language, text = '', power, host = '']): readonly TutorialStep[] => {
    if (power) return [{ kind: 'power', host, isOn: power === 'on' }]
    if (language === 'yaml') return [{ kind: 'file', name: text.slice('# '.length, text.indexOf('\n')), text }]
    return [...text.matchAll(COMMAND)].map(([, line = '', output = '']) => ({
      kind: 'command',
      line,
      output,
    }))
  })
}

/** Whether `printed` is the output `shown`, in which a line `…` stands for any lines. */
export function isShownOutput(shown: string, printed: string): boolean {
  const pattern = steady(shown)
    .replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
    .replace(/^…\n/gm, '(?:.*\n)*')
  return new RegExp(`^${pattern}$`).test(steady(printed))
}

function steady(output: string): string {
  return `${VARYING.reduce((text, [pattern, word]) => text.replace(pattern, word), output).trimEnd()}\n`
}
