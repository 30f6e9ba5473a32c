/** Draws small line charts as SVG. A dashed line in each shows growth in proportion, from the first point on. */

interface Point {
  readonly x: number
  readonly y: number
}

export interface Panel {
  readonly title: string
  /** sorted by x, which is positive */
  readonly points: readonly Point[]
}

const COLUMNS = 3
const WIDTH = 290
const HEIGHT = 210
const AREA = { left: 20, right: WIDTH - 30, top: 45, bottom: HEIGHT - 40 } as const
const INK = '#0b5cad'

export function plot(panels: readonly Panel[], xTitle: string): string {
  const size = `width="${COLUMNS * WIDTH}" height="${Math.ceil(panels.length / COLUMNS) * HEIGHT}"`
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="12" text-anchor="middle">`,
    `<title>${panels.map(({ title }) => title).join('; ')}: by ${xTitle}</title>`,
    `<rect ${size} fill="white"/>`,
    ...panels.flatMap((panel, at) => [
      `<g transform="translate(${(at % COLUMNS) * WIDTH} ${Math.floor(at / COLUMNS) * HEIGHT})">`,
      ...chart(panel, xTitle),
      '</g>',
    ]),
    '</svg>\n',
  ].join('\n')
}

function chart({ title, points }: Panel, xTitle: string): readonly string[] {
  const [first, last] = [points[0], points.at(-1)]
  if (!first || !last) return []
  const proportional = { x: last.x, y: (first.y * last.x) / first.x }
  const highest = Math.max(proportional.y, ...points.map(({ y }) => y)) || 1
  const { left, right, top, bottom } = AREA
  const across = ({ x }: Point): number => Math.round(left + ((right - left) * x) / last.x)
  const down = ({ y }: Point): number => Math.round(bottom - ((bottom - top) * y) / highest)
  const line = (through: readonly Point[], style: string): string =>
    `<polyline points="${through.map((point) => `${across(point)},${down(point)}`).join(' ')}" fill="none" ${style}/>`
  return [
    `<text x="${WIDTH / 2}" y="20" font-weight="bold">${title}</text>`,
    `<text x="${WIDTH / 2}" y="${bottom + 30}">${xTitle}</text>`,
    `<path d="M${left} ${top}V${bottom}H${right}" fill="none" stroke="black"/>`,
    line([first, proportional], 'stroke="gray" stroke-dasharray="4"'),
    line(points, `stroke="${INK}" stroke-width="2"`),
    ...points.flatMap((point) => [
      `<circle cx="${across(point)}" cy="${down(point)}" r="3" fill="${INK}"/>`,
      `<text x="${across(point)}" y="${down(point) - 8}" fill="${INK}">${Number(point.y.toPrecision(3))}</text>`,
      `<text x="${across(point)}" y="${bottom + 15}">${point.x}</text>`,
    ]),
  ]
}
