// esbuild plugins that replace parts of npm packages in a bundle.
const stub = (filter, contents) => ({
  name: `stub ${filter}`,
  setup(b) {
    b.onResolve({ filter }, (a) => ({ path: a.path, namespace: 'stub' }))
    b.onLoad({ filter, namespace: 'stub' }, () => ({ contents, loader: 'js' }))
  },
})

export const STUBS = [
  stub(/^node-gyp-build$/, 'module.exports = () => require("./classic-level-".concat(process.arch, ".node"))'),
  // for dockerode's ssh:// transport and BuildKit sessions, which are not used
  stub(/^(ssh2|protobufjs|@grpc\/grpc-js|@grpc\/proto-loader)$/, 'module.exports = {}'),
  // msgpackr's optional addon is no faster, and each text that it decodes keeps its whole message in memory
  stub(/^msgpackr-extract$/, 'module.exports = null'),
  // yargs measures only our help texts with it, and its Unicode tables take a fifth of swarmd's start
  stub(/^string-width$/, 'module.exports = (text) => text.length'),
  // acme-client's own transport and its deprecated crypto interface, which are not used
  stub(/^\.\/(axios|crypto\/forge)$/, 'module.exports = {}'),
]
