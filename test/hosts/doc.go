// Package hosts tests "waypoint machine" as an admin uses it: from a laptop, on Debian 12 machines that have their own
// systemd, sshd, Docker and disk. A Lab has these machines, on a network that leads nowhere. Unlike those of package
// machines, they start out empty and share no files with the real machine.
//
// The tests have the build tag "hosts", and "make test-machines" runs them. "make ci" runs one of them. The script
// "lab" in this folder does the work, and also serves for trials by hand.
//
// Tests that harm no machine take turns on one cluster, with SharedCluster. A test that exhausts memory, processes or
// disks must use StartCapped.
//
// For a trial by hand, run these commands as root, once "make test-machines" has made the images:
//
//	make build
//	export LAB=/tmp/lab
//	test/hosts/lab up bin && test/hosts/lab new ready a b c && test/hosts/lab on a b c
//	test/hosts/lab laptop waypoint machine init root@a root@b ubuntu@c -domain=apps.example.com
//	test/hosts/lab down
//
// # Faults of volumes
//
// TestVolumeFaults runs WordPress and an app on SQLite in a lab, while machines lose power, are cut off or fill up.
// After each fault, the copies must return without help, every confirmed write must exist, and both databases must pass
// their integrity checks. This repeats one fault:
//
//	FAULTS_SEED=4711 make test-machines RUN=TestVolumeFaults/leader_killed
//
// # Machines that fail in part
//
// TestPartialFaults breaks one machine of a cluster in many ways, one after the other, and prints a table of the outages.
// This repeats the faults of Docker, with the swarm's leader as the victim:
//
//	make bench-faults RUN=Docker VICTIMS=spare
//
// TestAnyTwoOfFiveFail does the same for the pairs of five machines, and then lets the cluster heal:
//
//	make bench-five RUN=a.b
//
// # A random operator
//
// "make test-operator" lets two commands and one fault overlap while visitors write. It takes SEED and DURATION. The
// comment of TestRandomOperator lists what must hold after each round.
package hosts
