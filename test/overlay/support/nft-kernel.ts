// Stands for the kernel in tests of the nftables scripts.

import type { RuleChange } from '../../../src/overlay/rules/rule-set.ts'

/** Simulates the part of nft that the scripts use, with its errors. */
export class NftKernel {
  readonly chains = new Map<string, string[]>()
  readonly sets = new Map<string, Map<string, string>>()

  run({ host, dataPlane }: RuleChange): void {
    this.#script(host, 'host ')
    this.#script(dataPlane, '')
  }

  set(name: string): ReadonlyMap<string, string> {
    return this.sets.get(name) ?? new Map()
  }

  #script(text: string, where: string): void {
    const blocks = [...text.matchAll(/^table (\S+ \S+) \{\n([\s\S]*?)\n\}$/gm)]
    for (const [, table = ''] of text.matchAll(/^delete table (.*)$/gm)) {
      for (const map of [this.chains, this.sets]) {
        for (const key of map.keys()) if (key.startsWith(`${where}${table} `)) map.delete(key)
      }
    }
    for (const [, table = '', body = ''] of blocks) {
      for (const [, name = '', rules = ''] of body.matchAll(/^ {2}chain (\S+) \{\n([\s\S]*?)\n {2}\}$/gm)) {
        this.chains.set(
          `${where}${table} ${name}`,
          rules.split('\n').map((rule) => rule.trim()),
        )
      }
    }
    const commands = blocks.length === 0 ? text : text.slice(text.lastIndexOf('\n}\n') + 3)
    for (const line of commands.split('\n').filter((one) => one !== '')) this.#command(line, where)
  }

  #command(line: string, where: string): void {
    const element = /^(add|delete) element (\S+ \S+ \S+) \{ (.*) \}$/.exec(line)
    if (element) {
      const [, verb, name = '', list = ''] = element
      const set = this.sets.get(where + name) ?? new Map<string, string>()
      this.sets.set(where + name, set)
      const table = where + name.slice(0, name.lastIndexOf(' '))
      for (const one of list.split(', ')) this.#element(verb === 'add', set, one, table)
      return
    }
    const [verb, what, family, table, name, ...rest] = line.split(' ')
    const key = `${where}${family} ${table} ${name}`
    if (verb === 'flush' && (what === 'map' || what === 'set')) {
      this.sets.delete(key)
      return
    }
    const rules = this.chains.get(key)
    if (verb === 'add' && what === 'chain') this.chains.set(key, rules ?? [])
    else if (!rules) throw new Error(`no such chain: ${line}`)
    else if (verb === 'flush') rules.length = 0
    else if (verb === 'add' && what === 'rule') rules.push(rest.join(' '))
    else if (verb === 'delete' && rules.length > 0) throw new Error(`not empty: ${line}`)
    else if (verb === 'delete') this.#drop(key, name ?? '')
    else throw new Error(`not understood: ${line}`)
  }

  #drop(key: string, name: string): void {
    const users = [...this.sets.values()].filter((set) => [...set.values()].includes(`goto ${name}`))
    if (users.length > 0) throw new Error(`chain ${name} is used`)
    this.chains.delete(key)
  }

  #element(add: boolean, set: Map<string, string>, text: string, table: string): void {
    const cut = text.indexOf(' : ')
    const [key, value] = cut < 0 ? [text, ''] : [text.slice(0, cut), text.slice(cut + 3)]
    const old = set.get(key)
    if (add && old !== undefined && old !== value) throw new Error(`there with another value: ${text}`)
    const chain = /^goto (.*)$/.exec(value)?.[1]
    if (add && chain && !this.chains.has(`${table} ${chain}`)) throw new Error(`no chain for ${text}`)
    if (!add && old === undefined) throw new Error(`not there: ${text}`)
    if (add) set.set(key, value)
    else set.delete(key)
  }

  /** All chains and elements, with addresses in place of member numbers. */
  get meaning(): {
    readonly chains: Record<string, readonly string[]>
    readonly elements: readonly string[]
    readonly members: number
  } {
    const members = [...this.sets].filter(([name]) => name.includes(' members'))
    const named = (rule: string) =>
      rule.replace(/ mod (\d+)( seed \S+)? offset (\d+) map @(\S+)/, (_, count, seed = '', first, map) => {
        const set = this.set(`inet swarmctl ${map}`)
        return `${seed} ${Array.from({ length: Number(count) }, (_, at) => set.get(String(Number(first) + at)) ?? '?').join(' ')}`
      })
    const elements = [...this.sets].flatMap(([name, set]) =>
      name.includes(' members') ? [] : [...set].map(([key, value]) => `${name} ${key} ${value}`),
    )
    return {
      chains: Object.fromEntries([...this.chains].map(([name, rules]) => [name, rules.map(named)] as const)),
      elements: elements.toSorted(),
      members: members.reduce((sum, [, set]) => sum + set.size, 0),
    }
  }
}
