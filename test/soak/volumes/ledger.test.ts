// Everyday commands lose no acknowledged write of a PostgreSQL that no label protects.

import t from 'tap'
import { POSTGRES } from './ledger-programs.ts'
import { runLedger } from './ledger-run.ts'

await runLedger(t, POSTGRES)
