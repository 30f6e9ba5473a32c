// Workarounds for old versions of nft, such as 0.9.8 in Debian 11. A test in a temporary namespace shows
// whether they are needed. The version number would not show it, since distributions backport fixes.

export interface NftDialect {
  /** Command that runs a script from its standard input. */
  readonly argv: readonly string[]
  /**
   * True for old versions of nft, which have two bugs:
   * - They write numbers in the wrong byte order into sets without a named type.
   * - `nft monitor` crashes on sets with counters. So they get no counters, and idle connections count as active when a task stops.
   */
  readonly swapsNumbers: boolean
}

const READS_SCRIPT = ['nft', '-f', '-'] as const
/**
 * For versions of nft that open /dev/stdin by its name. That fails if standard input is a socket, which is what
 * Node.js gives to child processes. `cat` makes it a pipe.
 */
const READS_PIPE = ['sh', '-c', 'cat | nft -f -'] as const

/** Command that tests nft. `nftDialect` reads its output. */
export const NFT_TRIAL = {
  command: 'unshare',
  args: [
    '--net',
    'sh',
    '-c',
    'nft -f - 2>/dev/null || { echo no socket; cat | nft -f -; } && nft list map inet trial numbers',
  ],
  input: `table inet trial {
  map numbers { typeof numgen inc mod 2 : ip daddr; }
}
add element inet trial numbers { 1 : 192.0.2.1 }
`,
} as const

export function nftDialect(trial: string): NftDialect {
  return {
    argv: trial.startsWith('no socket') ? READS_PIPE : READS_SCRIPT,
    swapsNumbers: trial.includes(`${swapped(1, 4)} : 192.0.2.1`),
  }
}

const COUNTING_SET = /^( +set \S+ \{ type \S+; )counter; \}$/gm

/**
 * Matches commands that change maps with plain numbers (see ../rules/data-plane-tables.ts). In the maps `members…` the
 * keys are numbers of 4 bytes, in the maps `zones…` the values are numbers of 2 bytes.
 */
const NUMBERED = /^((?:add|delete) element inet \S+ )(members\S+|zones\S*) \{ (.*) \}$/gm

export function inDialect({ swapsNumbers }: NftDialect, script: string): string {
  if (!swapsNumbers) return script
  return script.replace(COUNTING_SET, '$1}').replace(NUMBERED, (_, command: string, set: string, elements: string) => {
    const written = set.startsWith('members')
      ? elements.replace(/(^|, )(\d+)/g, (_, before: string, key) => `${before}${swapped(Number(key), 4)}`)
      : elements.replace(/ : (\d+)/g, (_, value) => ` : ${swapped(Number(value), 2)}`)
    return `${command}${set} { ${written} }`
  })
}

function swapped(value: number, bytes: 2 | 4): number {
  const buffer = Buffer.alloc(bytes)
  buffer.writeUIntBE(value, 0, bytes)
  return buffer.readUIntLE(0, bytes)
}
