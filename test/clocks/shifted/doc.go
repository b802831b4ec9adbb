// Package shifted makes the clocks of a program follow a file that package clocks writes. Importing it is enough, on
// Linux and amd64, and with the linker's flag -checklinkname=0. No released program imports it.
//
// It must not change the clock of the kernel.
package shifted
