// Package kernel has the scripts that run tests on Debian's kernels under QEMU, and the test that sets up such a
// virtual machine. It knows only Waypoint's programs.
//
// These commands run selected tests on one kernel:
//
//	make test-kernel KERNEL=6.1 RUN=MariaDB
//	go test -v -exec="$PWD/test/kernel/enter 6.1" -run=Zeros ./machine/btrfs   # any test, with CGO_ENABLED=0
package kernel
