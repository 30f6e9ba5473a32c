# Copies the access log from a pipe into files, and keeps the last four. HAProxy can write a log only to a descriptor or a socket, and
# the log must go on while swarmd is stopped. HAProxy's messages come through the same pipe, and go on to the container's log.

my ($pipe_path, $folder) = @ARGV;
my $FILE_BYTES = 10 * 1024 * 1024;
my $KEPT_FILES = 4;
my ($F_SETPIPE_SZ, $PIPE_BYTES) = (1031, 1024 * 1024);
# One read and one write for many lines cost far less than one for each.
my $PAUSE_SECONDS = 0.05;
# Each stop and each reload has twenty of these warnings, which would bury the failures of requests.
my $ROUTINE = qr/^\[WARNING\] +\(\d+\) : (Proxy \S+ stopped|Exiting Master|All workers exited|\w+ worker \S+ exited with code 0)/;

sub path_of { sprintf '%s/access-%08d.log', $folder, shift }

open my $pipe, '<', $pipe_path or die "cannot read $pipe_path: $!";
fcntl $pipe, $F_SETPIPE_SZ, $PIPE_BYTES;
opendir my $listing, $folder or die "cannot list $folder: $!";
my ($number) = sort { $b <=> $a } 1, map { /^access-(\d+)\.log$/ } readdir $listing;
my ($file, $text) = (undef, '');
while (my $count = sysread $pipe, $text, $PIPE_BYTES, length $text) {
  my $lines = substr $text, 0, rindex($text, "\n") + 1, '';
  # A connection that fails before a request leaves an empty line.
  print STDERR grep { !/^-?$|$ROUTINE/ } $lines =~ /^(?!\{).*\n/mg;
  $lines =~ s/^(?!\{).*\n//mg;
  if ($file && (-s $file) + length $lines > $FILE_BYTES) {
    undef $file;
    unlink path_of(++$number - $KEPT_FILES);
  }
  $file or open $file, '>>', path_of($number) or die "cannot write the access log in $folder: $!";
  syswrite $file, $lines;
  select undef, undef, undef, $PAUSE_SECONDS if $count < $PIPE_BYTES / 8;
}
