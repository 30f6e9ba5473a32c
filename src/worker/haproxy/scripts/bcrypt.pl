# Checks passwords against bcrypt hashes, one at a time. HAProxy cannot: it hashes each password of a user list at every start, and its
# watchdog ends it during one slow hash. Perl is in the official image, and so logins work while swarmd is stopped.

my ($AF_UNIX, $SOCK_STREAM) = (1, 1);
my $path = shift;

# Visitors come first.
setpriority 0, 0, 19;
$SIG{PIPE} = 'IGNORE';
unlink $path;
socket(my $server, $AF_UNIX, $SOCK_STREAM, 0) or die "no socket: $!";
bind($server, pack 'S Z*', $AF_UNIX, $path) and listen($server, 16) or die "cannot listen at $path: $!";
$/ = "\r\n\r\n";
while (accept my $client, $server) {
  my ($password, $hash) = <$client> =~ /^check: ([0-9a-f]*),(\S+)\r$/mi;
  my $status = $hash && crypt(pack('H*', $password), $hash) eq $hash ? 204 : 401;
  syswrite $client, "HTTP/1.1 $status \r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
  close $client;
}
