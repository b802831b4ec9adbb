package usage

import (
	"bytes"
	"os"
	"slices"
	"syscall"
	"time"

	"waypoint/api/entrypointpb"
)

const (
	clockTick = time.Second / 100 // USER_HZ
	// rescanEvery is the number of readings after which all processes are read again, because the ID of another
	// process may have been reused.
	rescanEvery = 20
)

// process is a process, which may have exited.
type process struct {
	pid, parent uint64
	own, reaped uint64 // clock ticks: its own, and those of the children that it has waited for
	pages       uint64 // resident
}

// processes reads /proc, where there can be thousands. It reuses its memory, because garbage would stay resident.
type processes struct {
	others   []uint64 // IDs of the machine's other processes, which need not be read again; sorted
	readings int

	names  []string
	buffer [2048]byte
}

// read adds up the processes below this one.
func (p *processes) read(root string, self process) reading {
	if !p.list(root) {
		return reading{}
	}
	if p.readings%rescanEvery == 0 {
		p.others = p.others[:0]
	}
	p.readings++
	var candidates []process
	others := make([]uint64, 0, len(p.names))
	for _, name := range p.names {
		pid := digits([]byte(name))
		if _, other := slices.BinarySearch(p.others, pid); other {
			others = append(others, pid)
		} else if pid != 0 && pid != self.pid {
			if found, ok := p.readOne(root, name); ok {
				candidates = append(candidates, found)
			}
		}
	}
	ticks := self.reaped
	var pages uint64
	for parents := []uint64{self.pid}; len(parents) > 0; parents = parents[1:] {
		candidates = slices.DeleteFunc(candidates, func(c process) bool {
			if c.parent != parents[0] {
				return false
			}
			ticks += c.own + c.reaped
			pages += c.pages
			parents = append(parents, c.pid)
			return true
		})
	}
	for _, c := range candidates {
		others = append(others, c.pid)
	}
	slices.Sort(others)
	p.others = others
	return reading{time.Duration(ticks) * clockTick, &entrypointpb.Usage{MemoryBytes: pages * uint64(os.Getpagesize())}}
}

// list sets names to those in /proc, and reports whether it could.
func (p *processes) list(root string) bool {
	fd, err := syscall.Open(root+"/proc", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	for p.names = p.names[:0]; ; {
		n, err := syscall.ReadDirent(fd, p.buffer[:])
		if n <= 0 {
			return err == nil
		}
		_, _, p.names = syscall.ParseDirent(p.buffer[:n], -1, p.names)
	}
}

// readOne reads the process with a name in /proc.
func (p *processes) readOne(root, name string) (process, bool) {
	fd, err := syscall.Open(root+"/proc/"+name+"/stat", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return process{}, false
	}
	defer syscall.Close(fd)
	n, _ := syscall.Read(fd, p.buffer[:])
	return parseProcess(p.buffer[:max(n, 0)])
}

// parseProcess parses "PID (NAME) STATE PARENT ...", in which the name may contain anything. Fields are numbered as in
// proc_pid_stat(5).
func parseProcess(stat []byte) (process, bool) {
	var fields [25]uint64
	pid, _, _ := bytes.Cut(stat, []byte(" "))
	fields[1] = digits(pid)
	n := 2
	for field := range bytes.FieldsSeq(stat[bytes.LastIndexByte(stat, ')')+1:]) {
		n++
		if n < len(fields) {
			fields[n] = digits(field)
		}
	}
	parsed := process{
		pid:    fields[1],
		parent: fields[4],
		own:    fields[14] + fields[15],
		reaped: fields[16] + fields[17],
		pages:  fields[24],
	}
	return parsed, n >= 24
}

// digits returns 0 for anything but a number without a sign.
func digits(text []byte) (n uint64) {
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0
		}
		n = 10*n + uint64(c-'0')
	}
	return n
}
