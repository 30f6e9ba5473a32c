// The upgrades of rolling.test.ts, for a cluster that skips releases.

process.env.ROLLING_FROM = '6ee9a00'
await import('./rolling.test.ts')
