// Package hosts tests "waypoint machine" as an admin uses it: from a laptop, on Debian 12 machines that have their own
// systemd, sshd, Docker and disk. A Lab has these machines, on a network that leads nowhere. Unlike those of package
// machines, they start out empty and share no files with the real machine.
//
// The tests have the build tag "hosts", and "make test-machines" runs them. "make ci" runs one of them. The script
// "lab" in this folder does the work, and also serves for trials by hand.
package hosts
