// esbuild plugins that replace parts of npm packages in a bundle.
import { readFileSync } from 'node:fs'

const stub = (filter, contents) => ({
  name: `stub ${filter}`,
  setup(b) {
    b.onResolve({ filter }, (a) => ({ path: a.path, namespace: 'stub' }))
    b.onLoad({ filter, namespace: 'stub' }, () => ({ contents, loader: 'js' }))
  },
})

/**
 * Outside of node_modules, yargs asks for the working directory when it is loaded, which throws if that has been removed. It also reads
 * translations from a folder above the program, which belongs to somebody else.
 */
const yargsInBundle = {
  name: 'yargs in a bundle',
  setup(b) {
    b.onLoad({ filter: /yargs[\\/]lib[\\/]platform-shims[\\/]esm\.mjs$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace('process.cwd()', '"/"').replace('../../../locales', '/nonexistent'),
    }))
  },
}

export const STUBS = [
  yargsInBundle,
  stub(/^node-gyp-build$/, 'module.exports = () => require("./classic-level-".concat(process.arch, ".node"))'),
  // for dockerode's ssh:// transport and BuildKit sessions, which are not used
  stub(/^(ssh2|protobufjs|@grpc\/grpc-js|@grpc\/proto-loader)$/, 'module.exports = {}'),
  // msgpackr's optional addon is no faster, and each text that it decodes keeps its whole message in memory
  stub(/^msgpackr-extract$/, 'module.exports = null'),
  // yargs measures only our help texts with it, and its Unicode tables take a fifth of swarmd's start
  stub(/^string-width$/, 'module.exports = (text) => text.length'),
  // yargs searches the working directory and its parents for a package.json, whose version we do not use
  stub(/^escalade\/sync$/, 'module.exports = () => undefined'),
  // acme-client's own transport and its deprecated crypto interface, which are not used
  stub(/^\.\/(axios|crypto\/forge)$/, 'module.exports = {}'),
]
