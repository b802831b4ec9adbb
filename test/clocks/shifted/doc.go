// Package shifted makes the clocks of a program follow a file that package clocks writes. It needs Linux on
// amd64, and the linker's flag -checklinkname=0. No released program imports it.
//
// It must not change the clock of the kernel.
package shifted
