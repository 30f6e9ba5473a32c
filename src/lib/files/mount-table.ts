// Parses /proc/self/mountinfo (proc_pid_mountinfo(5)).

export interface Mount {
  /** valid only while the file system stays mounted */
  readonly id: string
  /** the directory of the file system that appears at `point`; not `/` for a bind mount or a subvolume */
  readonly root: string
  readonly point: string
  readonly type: string
  readonly source: string
}

export function parseMounts(text: string): readonly Mount[] {
  return text.split('\n').flatMap((line) => {
    const fields = line.split(' ').map(unescaped)
    const [id = '', , , root = '', point = ''] = fields
    const separator = fields.indexOf('-', 6)
    const [type = '', source = ''] = fields.slice(separator + 1)
    return separator < 0 ? [] : { id, root, point, type, source }
  })
}

function unescaped(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
}
