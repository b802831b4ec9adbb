package runner

import (
	"fmt"
	"strings"
)

// killPrefix begins the line with which the entrypoint says that the kernel has killed a process for lack of memory.
const killPrefix = "out of memory: the kernel has killed a process, because "

// memoryShortage returns what the output of an instance says about its last kill for lack of memory, or "".
func memoryShortage(output string) string {
	at := strings.LastIndex(output, killPrefix)
	if at < 0 {
		return ""
	}
	cause, _, _ := strings.Cut(output[at+len(killPrefix):], "\n")
	if strings.Contains(cause, "limit") {
		return cause + ": if it needs more, raise mem_limit, or the memory in its resources"
	}
	return cause
}

// withShortage adds a result of memoryShortage to the error of a deployment.
func withShortage(err error, shortage string) error {
	if shortage == "" {
		return err
	}
	return fmt.Errorf("%w; %s", err, shortage)
}
