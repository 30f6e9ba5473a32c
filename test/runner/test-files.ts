/** Finds the test files of a suite, and reads what each one says about the way to run it. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isInGate } from './gate-files.ts'

export const SUITES = ['unit', 'e2e', 'soak', 'release-check', 'gate'] as const
export type Suite = (typeof SUITES)[number]

/** The need of a file that makes hosts or engines. */
export const LAB = 'a lab'

export interface TestFile {
  /** from the project's folder: `test/manager/store.test.ts` */
  readonly source: string
  readonly folder: Suite
  readonly needs: readonly string[]
  readonly sharesLab: boolean
  readonly runsAlone: boolean
  readonly sharesProcess: boolean
  /** the files that run after it in its process: see file-groups.ts */
  readonly followers?: readonly TestFile[]
}

/** A path of the sources, as tsc names its output. */
export const builtPath = (source: string): string => join('build', source.replace(/\.ts$/, '.js'))

/** `manager/store` */
export const shortName = ({ source }: TestFile): string => source.slice('test/'.length, -'.test.ts'.length)

export const hasName = (source: string, name: string): boolean => (source + builtPath(source)).includes(name)

/** The suite whose passes count beyond one run, if there is one. */
export function longSuite(suites: readonly Suite[]): Suite | undefined {
  return suites.find((suite) => suite === 'soak' || suite === 'release-check' || suite === 'gate')
}

/** @param names if there are any, only the files whose path contains one of them */
export function testFiles(root: string, suites: readonly Suite[], names: readonly string[] = []): readonly TestFile[] {
  const texts = new Map<string, string>()
  const read = (source: string): string => {
    if (!texts.has(source)) texts.set(source, readFileSync(join(root, source), 'utf8'))
    return texts.get(source) ?? ''
  }
  const hasSoakPart = (source: string): boolean =>
    folderOf(source) !== 'release-check' && importsOf(source, read(source)).includes('test/support/soak.ts')
  const belongsTo = (source: string, suite: Suite): boolean => {
    if (suite === 'gate') return isInGate(source) && (belongsTo(source, 'soak') || belongsTo(source, 'release-check'))
    return folderOf(source) === suite || (suite === 'soak' && hasSoakPart(source))
  }
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => join('test', name))
    .filter((source) => names.length === 0 || names.some((name) => hasName(source, name)))
    .filter((source) => suites.some((suite) => belongsTo(source, suite)))
    .toSorted()
    .map((source) => {
      const text = read(source)
      const folder = folderOf(source)
      const files = new Set([source])
      for (const file of files) {
        for (const other of importsOf(file, read(file))) {
          if (other.startsWith('test/') && existsSync(join(root, other))) files.add(other)
        }
      }
      const stated = [...files].flatMap((file) => topLine(read(file), 'Needs')?.split(', ') ?? [])
      const makesHosts = folder !== 'unit' && !isSimulated(source) && !/^enterOwnNetwork\(\)/m.test(text)
      return {
        source,
        folder,
        needs: makesHosts ? [LAB] : [...new Set(stated)],
        sharesLab: makesHosts && /\b(sharedCluster|sharedLab|freshCluster|bareLab)\(/.test(text),
        runsAlone: topLine(text, 'Runs alone') !== undefined,
        sharesProcess:
          folder === 'unit' &&
          stated.length === 0 &&
          !source.startsWith('test/sim/') &&
          /^import .* from 'tap'$/m.test(text),
      }
    })
}

/** The longest labs of `make test` and `make gate`. A fresh clone has no recorded times, and would end with one of them running alone. */
const LONGEST: readonly string[] = [
  'e2e/volumes',
  'soak/volumes/ledger',
  'soak/backups/recovery',
  'release-check/packages',
  'release-check/rolling',
  'release-check/upgrade-in-update',
]

/**
 * The order in which files start: the longest first, so that none runs alone at the end. The soak begins with the simulated cases, which
 * find most faults soonest. A file that runs alone waits for all others to end, so it stands where that wastes least.
 * Labs wait for much of their time, so unit files start between them and use the processor meanwhile.
 */
export function inOrder(
  files: readonly TestFile[],
  isSoak: boolean,
  lastTimeMs: (file: TestFile) => number | undefined,
): readonly TestFile[] {
  const stage = ({ source, folder, runsAlone }: TestFile): number => {
    if (isSoak && isSimulated(source)) return runsAlone ? 0 : 1
    if (runsAlone) return 4
    return isSoak && folder === 'unit' ? 2 : 3
  }
  const guessMs = ({ source, folder, followers = [] }: TestFile): number => {
    if (folder !== 'unit') return 60_000
    const fileMs = source.startsWith('test/sim/') ? 20_000 : /^test\/(cli|daemon|manager)\//.test(source) ? 4_000 : 500
    return fileMs * (1 + followers.length)
  }
  const timeMs = (file: TestFile): number =>
    lastTimeMs(file) ?? guessMs(file) * (LONGEST.includes(shortName(file)) ? 4 : 1)
  const longestFirst = files.toSorted((a, b) => timeMs(b) - timeMs(a))
  const units = longestFirst.filter(({ folder }) => folder === 'unit')
  const labs = longestFirst.filter(({ folder }) => folder !== 'unit')
  // Even a short lab takes longer than many unit files, so the last quarter of those is left for the end.
  return [...spread(labs, 0.75, timeMs), ...spread(units, 1, timeMs)]
    .toSorted((a, b) => stage(a.file) - stage(b.file) || a.place - b.place)
    .map(({ file }) => file)
}

/** Gives each file a place from 0 to `end`, by the time of the files before it. */
function spread(
  files: readonly TestFile[],
  end: number,
  timeMs: (file: TestFile) => number,
): readonly { readonly file: TestFile; readonly place: number }[] {
  const totalMs = files.reduce((sum, file) => sum + timeMs(file), 1)
  let beforeMs = 0
  return files.map((file) => {
    const place = (end * beforeMs) / totalMs
    beforeMs += timeMs(file)
    return { file, place }
  })
}

function isSimulated(source: string): boolean {
  return source.startsWith('test/soak/sim-')
}

function folderOf(source: string): Suite {
  return SUITES.find((suite) => source.startsWith(`test/${suite}/`)) ?? 'unit'
}

export function importsOf(source: string, text: string): readonly string[] {
  const imports = text.matchAll(/^import (?!type )[^']*'(\.[^']+\.ts)'/gm)
  return [...imports].map(([, path = '']) => join(dirname(source), path))
}

/** The text after `// NAME: ` in a line before the first import. */
function topLine(text: string, name: string): string | undefined {
  const [top = ''] = text.split(/^import /m, 1)
  return new RegExp(`^(?://| \\*) ${name}: (.+?)\\.?$`, 'm').exec(top)?.[1]
}
