// Package hosts corrects where the names of a project's apps lead in a container, by lines in /etc/hosts.
//
// The DNS of the container engine answers with every running container of an app, including those of a version that
// is not released or not ready. Swarms of Docker 29 can also lose a name for good after a machine was cut off. In
// all other cases the engine's answer is the better one: it is fresh at each lookup, and needs no server. So the
// file has our lines only while the engine is wrong. The exception are the app's own names, if a health check must
// find this container by them.
//
// The package must not know how the cluster decides where names should lead.
//
// The names come from rpc/session/instance.namesFor, and Updater.Run writes them.
package hosts

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/internal/task"
)

const (
	lookupEvery   = 10 * time.Second // the time between checks whether the engine still knows the names
	lookupTimeout = 3 * time.Second
	shuffleEvery  = 2 * time.Second  // most programs take the first of several addresses
	staleAfter    = 30 * time.Second // after this long without a node, the engine's answers are the better guess
	firstRetry    = 50 * time.Millisecond
	// warnAfter is how long the platform may take to let this user write the file.
	warnAfter = 5 * time.Second
	// A name is reported after reportAfter checks, because the engine may count a container as healthy later than we do.
	reportAfter = 6
	maxReported = 8
)

// unreachable is the address for a name that must lead nowhere, because the file cannot say that a name does not
// exist. A TCP connection to this address fails at once.
const unreachable = "255.255.255.255"

// Updater keeps our lines in the hosts file of one container up to date.
type Updater struct {
	Path    string
	Subnet  netip.Prefix                               // the project's subnet; other addresses are ignored
	Names   <-chan *entrypointpb.Names                 // each replaces the last
	Current func() bool                                // whether the last Names are up to date
	Known   func(ctx context.Context, app string) bool // whether the engine has an address for an app
	Warn    func(message string)                       // must not block
	Report  func(lost []string)                        // gets the names that stay unknown, whenever that list changes
	Every   time.Duration                              // the time between calls of Known; the default is lookupEvery
	Own     []string                                   // lines that always hold; see OwnLines
	OwnDone func()                                     // is called once Own is written or has failed; may be nil

	latest  atomic.Pointer[entrypointpb.Names]
	lost    []string  // names that the engine does not know
	seen    time.Time // when the names were last current
	failing time.Time // since when the file cannot be written
	warned  bool
}

// Address returns this container's address in a subnet, or "". It asks the kernel for the route, and sends nothing.
func Address(subnet netip.Prefix) string {
	firstHost := netip.AddrPortFrom(subnet.Masked().Addr().Next(), 9)
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(firstHost))
	if err != nil {
		return ""
	}
	defer conn.Close()
	if own := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(); subnet.Contains(own) {
		return own.String()
	}
	return ""
}

// Engine returns an Updater.Known that asks the engine. It appends the network's name to the app's, so that our own
// lines do not answer.
func Engine(network string) func(ctx context.Context, app string) bool {
	return func(ctx context.Context, app string) bool {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		_, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", app+"."+network+".")
		return err == nil
	}
}

// Run keeps the lines until ctx ends.
func (u *Updater) Run(ctx context.Context) {
	var looking task.WaitGroup
	defer looking.Wait()
	lost := make(chan []string)
	var again <-chan time.Time
	if len(u.Own) > 0 {
		again = time.After(0)
	}
	for started := false; ; {
		select {
		case names := <-u.Names:
			u.latest.Store(names)
			if !started && len(names.GetNames()) > 0 {
				started = true
				looking.Go(func() { u.findLost(ctx, lost) })
			}
		case u.lost = <-lost:
		case <-again:
		case <-ctx.Done():
			return
		}
		again = nil
		if pause := u.update(time.Now()); pause > 0 {
			again = time.After(pause)
		}
	}
}

// findLost sends the names that the engine does not know, whenever that list changes. It has a goroutine of its own
// because lookups of unknown names can be slow.
func (u *Updater) findLost(ctx context.Context, lost chan<- []string) {
	ticker := time.NewTicker(cmp.Or(u.Every, lookupEvery))
	defer ticker.Stop()
	var last []string
	var misses map[string]int
	for {
		names := u.latest.Load().GetNames()
		var unknown []string
		for _, name := range names {
			if !u.Known(ctx, name.GetName()) {
				unknown = append(unknown, name.GetName())
			}
		}

		before := lasting(misses)
		misses = countMisses(misses, names, unknown)
		if now := lasting(misses); !slices.Equal(now, before) {
			u.Report(now)
		}

		if !slices.Equal(unknown, last) {
			select {
			case lost <- unknown:
				last = unknown
			case <-ctx.Done():
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// countMisses returns in how many checks in a row the engine has not known each name that should lead somewhere.
func countMisses(before map[string]int, names []*entrypointpb.Name, unknown []string) map[string]int {
	misses := map[string]int{}
	for _, name := range names {
		if len(name.GetAddresses()) > 0 && slices.Contains(unknown, name.GetName()) {
			misses[name.GetName()] = before[name.GetName()] + 1
		}
	}
	return misses
}

// lasting returns the names that are to be reported.
func lasting(misses map[string]int) []string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(misses)), func(name string) bool { return misses[name] < reportAfter })
	return names[:min(len(names), maxReported)]
}

// update writes the lines, and returns how soon it must be called again even if the names do not change. It returns 0
// if no such call is needed.
func (u *Updater) update(now time.Time) time.Duration {
	if u.Current() || u.seen.IsZero() {
		u.seen = now
	}
	lines, pause := u.lines(now.Sub(u.seen) > staleAfter)
	err := write(u.Path, slices.Concat(u.Own, lines))
	if err == nil {
		u.failing = time.Time{}
		u.noteOwnDone()
		return pause
	}
	if u.failing.IsZero() {
		u.failing = now
	}
	if !u.warned && (!errors.Is(err, fs.ErrPermission) || now.Sub(u.failing) > warnAfter) {
		u.warned = true
		u.noteOwnDone()
		u.Warn("the names of apps may lead to versions that are not released or ready: " + err.Error())
	}
	return min(firstRetry+now.Sub(u.failing)/2, lookupEvery)
}

// lines returns the lines, and how long they stay valid. A pause of 0 means that they are valid until the names change.
func (u *Updater) lines(stale bool) (lines []string, pause time.Duration) {
	pause = lookupEvery
	for _, name := range u.latest.Load().GetNames() {
		lost := slices.Contains(u.lost, name.GetName())
		overridden := name.GetOverride() && !stale
		if !validName(name.GetName()) || u.isOwn(name.GetName()) || !lost && !overridden {
			continue
		}
		addresses := slices.DeleteFunc(slices.Clone(name.GetAddresses()), func(text string) bool {
			addr, err := netip.ParseAddr(text)
			return err != nil || !u.Subnet.Contains(addr)
		})
		rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
		if len(addresses) > 1 {
			pause = shuffleEvery
		}
		if len(name.GetAddresses()) == 0 {
			addresses = []string{unreachable}
		}
		for _, addr := range addresses {
			lines = append(lines, addr+"\t"+name.GetName())
		}
	}
	if len(lines) == 0 && !stale {
		return nil, 0
	}
	return lines, pause
}
