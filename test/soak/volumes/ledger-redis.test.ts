// Everyday commands lose no acknowledged write of a Redis that syncs each write and has only the database label.

import t from 'tap'
import { REDIS } from './ledger-programs.ts'
import { runLedger } from './ledger-run.ts'

await runLedger(t, REDIS)
