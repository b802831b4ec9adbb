package proc

import (
	"bytes"
	"encoding/binary"
	"os"
	"strconv"
)

// MayRunGo reports whether a process in this PID namespace, besides the entrypoint's own, may be a Go program.
func MayRunGo() bool {
	entries, err := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && pid != 1 && pid != os.Getpid() && mayBeGo(pid) {
			return true
		}
	}
	return err != nil
}

func mayBeGo(pid int) bool {
	dir := "/proc/" + strconv.Itoa(pid)
	// A Go program always has several threads. They can be counted even if the process has changed its user.
	if threads, _ := os.ReadDir(dir + "/task"); len(threads) < 2 || isHelper(pid) {
		return false
	}
	program, err := os.Open(dir + "/exe")
	if err != nil {
		return true
	}
	defer program.Close()
	names := sectionNames(program)
	return names == nil || bytes.Contains(names, []byte(".go.buildinfo")) || bytes.Contains(names, []byte(".gopclntab"))
}

// sectionNames returns the table with the names of the sections of a 64-bit ELF file, or nil; see elf(5). Package
// debug/elf is too large for the entrypoint.
func sectionNames(file *os.File) []byte {
	const headerSize, maxNames = 64, 64 << 10
	read := func(offset, size uint64) []byte {
		data := make([]byte, min(size, maxNames))
		if _, err := file.ReadAt(data, int64(offset)); err != nil || size == 0 {
			return nil
		}
		return data
	}
	order := binary.LittleEndian
	header := read(0, headerSize)
	if !bytes.HasPrefix(header, []byte("\x7fELF\x02\x01")) || order.Uint16(header[62:]) == 0 {
		return nil
	}
	tableOffset := order.Uint64(header[40:])        // e_shoff
	namesIndex := uint64(order.Uint16(header[62:])) // e_shstrndx
	section := read(tableOffset+headerSize*namesIndex, headerSize)
	if section == nil {
		return nil
	}
	return read(order.Uint64(section[24:]), order.Uint64(section[32:])) // sh_offset, sh_size
}
