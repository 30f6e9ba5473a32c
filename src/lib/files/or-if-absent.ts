import { errorCode } from '../errors.ts'

/** Returns the operation's result, or `absent` if the file or directory does not exist. */
export async function orIfAbsent<T>(operation: Promise<T>, absent: T): Promise<T> {
  try {
    return await operation
  } catch (error) {
    if (errorCode(error) === 'ENOENT' || errorCode(error) === 'ENOTDIR') return absent
    throw error
  }
}
