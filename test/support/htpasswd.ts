/** The user "ann" with the password "open", as `htpasswd -nB` prints her. */
export const ANN = 'ann:$2y$04$abcdefghijklmnopqrstuu5cldSTjqTa.nw4QeJC5.F6G/ueChgIa'
