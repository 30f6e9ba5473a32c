// Writes the Dockerfile that puts an image together again from its files and settings. Compose cannot load an image, but it can build one,
// and this build runs no step and asks no registry. Pure.

/** As `docker image inspect` shows it. */
export interface ImageConfig {
  readonly Env?: readonly string[] | null
  readonly Labels?: Readonly<Record<string, string>> | null
  readonly WorkingDir?: string
  readonly User?: string
  readonly StopSignal?: string
  readonly ExposedPorts?: object | null
  readonly Volumes?: object | null
  readonly Shell?: readonly string[] | null
  readonly Entrypoint?: readonly string[] | null
  readonly Cmd?: readonly string[] | null
  readonly Healthcheck?: {
    readonly Test?: readonly string[] | null
    readonly Interval?: number
    readonly Timeout?: number
    readonly StartPeriod?: number
    readonly StartInterval?: number
    readonly Retries?: number
  } | null
}

export interface ImageRecipe {
  readonly dockerfile: string
  /** the values with line breaks, which a Dockerfile cannot contain */
  readonly args: ReadonlyMap<string, string>
}

/** The archive beside the Dockerfile. */
export const IMAGE_FILES = 'files.tar'

export function imageRecipe(config: ImageConfig): ImageRecipe {
  const args = new Map<string, string>()
  const word = (text: string): string => {
    if (!/[\r\n]/.test(text)) return `"${text.replace(/["$\\]/g, '\\$&')}"`
    args.set(`EXPORTED_${args.size + 1}`, text)
    return `"$EXPORTED_${args.size}"`
  }
  const pair = (name: string, value: string): string => `${word(name)}=${word(value)}`
  const list = (instruction: string, words: readonly string[] | null | undefined): readonly string[] =>
    words?.length ? [`${instruction} ${JSON.stringify(words)}`] : []
  const single = (instruction: string, text: string | undefined): readonly string[] =>
    text ? [`${instruction} ${word(text)}`] : []
  const settings = [
    ...(config.Env ?? [])
      .map((text) => text.split('='))
      .map(([name = '', ...rest]) => `ENV ${pair(name, rest.join('='))}`),
    ...Object.entries(config.Labels ?? {}).map(([name, value]) => `LABEL ${pair(name, value)}`),
    ...single('WORKDIR', config.WorkingDir),
    ...single('USER', config.User),
    ...single('STOPSIGNAL', config.StopSignal),
    ...Object.keys(config.ExposedPorts ?? {}).map((port) => `EXPOSE ${port}`),
    ...list('VOLUME', Object.keys(config.Volumes ?? {})),
    ...list('SHELL', config.Shell),
    ...list('ENTRYPOINT', config.Entrypoint),
    ...list('CMD', config.Cmd),
    ...list(`HEALTHCHECK ${checkFlags(config)}CMD`, checkCommand(config)),
  ]
  const lines = ['FROM scratch', `ADD ${IMAGE_FILES} /`, ...[...args.keys()].map((name) => `ARG ${name}`), ...settings]
  return { dockerfile: `${lines.join('\n')}\n`, args }
}

function checkCommand({ Healthcheck, Shell }: ImageConfig): readonly string[] {
  const [form, ...words] = Healthcheck?.Test ?? []
  return form === 'CMD-SHELL' ? [...(Shell ?? ['/bin/sh', '-c']), ...words] : words
}

function checkFlags({ Healthcheck: check }: ImageConfig): string {
  const times = {
    interval: check?.Interval,
    timeout: check?.Timeout,
    'start-period': check?.StartPeriod,
    'start-interval': check?.StartInterval,
  }
  const flags = Object.entries(times).map(([name, nanoseconds]) => (nanoseconds ? `--${name}=${nanoseconds}ns ` : ''))
  return flags.join('') + (check?.Retries ? `--retries=${check.Retries} ` : '')
}
