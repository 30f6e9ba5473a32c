// Import this in a file whose cases are not about the strength of a passphrase. scrypt then runs with a low work factor, which age stores in
// each file. The default takes about two seconds for each key; lib/age-file uses that.

import { Encrypter } from 'age-encryption'

// oxlint-disable-next-line typescript/unbound-method -- it is called with its object below
const { setPassphrase } = Encrypter.prototype

Encrypter.prototype.setPassphrase = function (this: Encrypter, passphrase: string): void {
  setPassphrase.call(this, passphrase)
  this.setScryptWorkFactor(2)
}
