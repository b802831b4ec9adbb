// Package signals converts Linux signal names to numbers, on every operating system: a CLI
// on a Mac can configure a signal for an app on Linux. The numbers are the same on all
// supported architectures.
package signals

import (
	"strconv"
	"strings"
)

// The largest signal number, and the range of the real-time signals in the C library.
const (
	last  = 64
	rtMin = 34
	rtMax = 64
)

// Number returns the number of a signal. The name is case-insensitive: "HUP", "SIGHUP",
// "RTMIN+1", "RTMAX-1", or a number from 1 to 64.
func Number(name string) (number int, ok bool) {
	if n, err := strconv.ParseUint(name, 10, 8); err == nil {
		return int(n), n >= 1 && n <= last
	}
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	if offset, found := strings.CutPrefix(name, "RTMIN"); found {
		return realTime(rtMin, "+", offset)
	}
	if offset, found := strings.CutPrefix(name, "RTMAX"); found {
		return realTime(rtMax, "-", offset)
	}
	number = byName(name)
	return number, number != 0
}

// realTime returns the real-time signal at an offset from RTMIN or RTMAX.
func realTime(from int, sign, offset string) (number int, ok bool) {
	if offset == "" {
		return from, true
	}
	digits, found := strings.CutPrefix(offset, sign)
	n, err := strconv.ParseUint(digits, 10, 8)
	if !found || err != nil || n > rtMax-rtMin {
		return 0, false
	}
	if sign == "-" {
		return from - int(n), true
	}
	return from + int(n), true
}

// byName returns 0 for an unknown name.
func byName(name string) int {
	switch name {
	case "IOT":
		return 6 // ABRT
	case "CLD":
		return 17 // CHLD
	case "POLL":
		return 29 // IO
	case "":
		return 0
	}
	byNumber := [...]string{
		"", "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS",
		"FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM",
		"STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG",
		"XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
	}
	for i, other := range byNumber {
		if name == other {
			return i
		}
	}
	return 0
}
