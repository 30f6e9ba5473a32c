// Compares names of processor architectures. Engines report the kernel's name (`x86_64`, `armv7l`), images use Go's name (`amd64`, `arm`),
// and users write either of these or a platform (`arm/v7`).

interface Architecture {
  readonly name: string
  /** the version of a 32-bit Arm processor, 5 to 8; undefined: any version */
  readonly variant: number | undefined
}

const NAMES: Readonly<Record<string, string>> = {
  x86_64: 'amd64',
  'x86-64': 'amd64',
  aarch64: 'arm64',
  i386: '386',
  i486: '386',
  i586: '386',
  i686: '386',
  loongarch64: 'loong64',
  armhf: 'arm/v7',
  armel: 'arm/v6',
}

/** 64-bit architectures that also run programs of a 32-bit architecture, as in containerd. The version of Arm does not matter here. */
const RUNS_TOO: Readonly<Record<string, string>> = { amd64: '386', arm64: 'arm' }

function parse(text: string): Architecture {
  const lower = text.trim().toLowerCase()
  const known = NAMES[lower] ?? lower
  // for example armv7l, armv5tel, arm/v7 or arm/7
  const [, variant] = /^arm(?:v|\/v?)(\d)[a-z]*$/.exec(known) ?? []
  if (variant !== undefined) return { name: 'arm', variant: Number(variant) }
  return { name: known.split('/')[0] ?? '', variant: undefined }
}

/** The architecture as `docker build --platform` writes it, such as `amd64` or `arm/v7`. */
export function platformArchitecture(text: string): string {
  const { name, variant } = parse(text)
  return variant === undefined ? name : `${name}/v${Math.min(variant, 7)}`
}

/** Whether a processor of the architecture `actual` counts as `wanted`. A 32-bit Arm processor also counts as every lower Arm version. */
export function isArchitecture(actual: string, wanted: string): boolean {
  const [has, wants] = [parse(actual), parse(wanted)]
  return has.name === wants.name && (has.variant ?? 8) >= (wants.variant ?? 0)
}

/** Whether an engine on the architecture `actual` can run images for the architecture `wanted`. */
export function runsArchitecture(actual: string, wanted: string): boolean {
  return isArchitecture(actual, wanted) || RUNS_TOO[parse(actual).name] === parse(wanted).name
}
