// Package proc reads from /proc which processes run below another one, and where they listen. Without /proc, as on
// macOS, it finds nothing.
//
// It must not know why anybody asks.
package proc

import (
	"os"
	"strconv"
	"strings"
)

// Process is a process that has not exited.
type Process struct {
	PID, Parent int
	Name        string
}

// HelperName is the name under which the entrypoint starts further processes of its own program.
const HelperName = "waypoint-entrypoint (helper)"

// isHelper reports whether a process was started under HelperName.
func isHelper(pid int) bool {
	arguments, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
	return strings.HasPrefix(string(arguments), HelperName+"\x00")
}

// Descendants returns the children of a process, their children, and so on.
func Descendants(root int) []Process {
	entries, _ := os.ReadDir("/proc")
	children := map[int][]Process{}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		// "PID (NAME) STATE PARENT ...", and the name may contain anything; see proc_pid_stat(5).
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		text := string(stat)
		from := strings.IndexByte(text, '(')
		to := strings.LastIndexByte(text, ')')
		fields := strings.Fields(text[to+1:])
		if from < 0 || to < from || len(fields) < 2 || fields[0] == "Z" {
			continue
		}
		if parent, err := strconv.Atoi(fields[1]); err == nil {
			children[parent] = append(children[parent], Process{pid, parent, text[from+1 : to]})
		}
	}
	all := children[root]
	delete(children, root)
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i].PID]...)
		delete(children, all[i].PID)
	}
	return all
}

// User returns the effective user ID of a process, or -1.
func User(pid int) int {
	status, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	for line := range strings.Lines(string(status)) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[0] == "Uid:" {
			if uid, err := strconv.Atoi(fields[2]); err == nil {
				return uid
			}
		}
	}
	return -1
}
