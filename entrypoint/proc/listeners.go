package proc

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"io"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Listener is a TCP socket that listens.
type Listener struct {
	Addr  netip.AddrPort
	user  int
	inode string
}

// Listeners returns the listeners of all processes in this network namespace.
func Listeners() ([]Listener, error) {
	if all, err := diagListeners(); err == nil {
		return all, nil
	}
	return tableListeners()
}

// tableListeners works on any kernel, but takes milliseconds: it walks the hash table of all connections.
func tableListeners() ([]Listener, error) {
	v4, err := os.Open("/proc/net/tcp")
	if err != nil {
		return nil, err
	}
	defer v4.Close()
	all := parseListeners(v4)
	if v6, err := os.Open("/proc/net/tcp6"); err == nil {
		defer v6.Close()
		all = append(all, parseListeners(v6)...)
	}
	return all, nil
}

// parseListeners reads a table of sockets. It stops at the first connection: the kernel lists connections last, and
// there can be many.
func parseListeners(table io.Reader) []Listener {
	const listening = "0A"
	var all []Listener
	lines := bufio.NewScanner(table)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 10 || fields[3] != listening {
			break
		}
		host, portText, _ := strings.Cut(fields[1], ":")
		ip, _ := hex.DecodeString(host)
		for word := range slices.Chunk(ip[:len(ip)&^3], 4) {
			binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
		}
		addr, ok := netip.AddrFromSlice(ip)
		port, portErr := strconv.ParseUint(portText, 16, 16)
		user, userErr := strconv.Atoi(fields[7])
		if ok && portErr == nil && userErr == nil {
			all = append(all, Listener{netip.AddrPortFrom(addr.Unmap(), uint16(port)), user, fields[9]})
		}
	}
	return all
}

// Own returns the listeners that belong to the app, whose processes are the descendants of root. Even the user root in
// a container may not look at the sockets of a process that has changed its user. For such a process, all listeners of
// its old and its new user count, unless they are in older.
func Own(root int, listeners, older []Listener) []Listener {
	sockets := map[string]bool{}
	hidden := map[int]bool{} // users whose sockets cannot be seen
	for _, p := range Descendants(root) {
		if isHelper(p.PID) {
			continue
		}
		dir := "/proc/" + strconv.Itoa(p.PID) + "/fd/"
		entries, err := os.ReadDir(dir)
		for i := 0; i < len(entries) && !os.IsPermission(err); i++ {
			var target string
			target, err = os.Readlink(dir + entries[i].Name())
			sockets[target] = true
		}
		if os.IsPermission(err) {
			hidden[os.Geteuid()], hidden[User(p.PID)] = true, true
		}
	}
	return slices.DeleteFunc(slices.Clone(listeners), func(l Listener) bool {
		return !sockets["socket:["+l.inode+"]"] && (!hidden[l.user] || slices.Contains(older, l))
	})
}
