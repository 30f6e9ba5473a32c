// The runner loads this before a unit test. An uncaught error then ends the file; `node FILE` says which of its tests had it.
import t from 'tap'
import { runUntraced } from '../support/untraced.ts'

runUntraced(t)
