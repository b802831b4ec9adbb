// Package kernel has the scripts that run tests on Debian's kernels under QEMU, and the test that sets up such a
// virtual machine. It knows only Waypoint's programs.
package kernel
