package shifted

import (
	"cmp"
	"os"
	"slices"
	"syscall"
	"time"
)

// redirect replaces the runtime's clock_gettime. The offsets are two numbers of seconds, for the wall clock and the monotonic one.
func redirect(offsets *byte)

// pairSize is the size of the offsets for one kind of process. The file has one pair for commands, and one for daemons.
const pairSize = 16

// Install must be called before the program looks at a clock.
func Install() {
	file, err := os.Open(cmp.Or(os.Getenv("SHIFTED_CLOCK"), "/.clock/offsets"))
	if err != nil {
		return // This process has the real time.
	}
	defer file.Close()
	pairs, err := syscall.Mmap(int(file.Fd()), 0, 2*pairSize, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	if !isDaemon(os.Args) {
		redirect(&pairs[0])
		return
	}
	redirect(&pairs[pairSize])
	go stayAwake()
}

// isDaemon reports whether the arguments are those of a server, a runner or a machine service.
func isDaemon(args []string) bool {
	is := func(command ...string) bool { return len(args) > 2 && slices.Equal(args[1:3], command) }
	return is("server", "run") || is("runner", "agent") || is("machine", "agent")
}

// stayAwake makes the scheduler look at its timers. While it sleeps, it does not notice that they have become due.
func stayAwake() {
	for ticks := time.Tick(100 * time.Millisecond); ; {
		<-ticks
	}
}
