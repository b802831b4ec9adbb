//go:build hosts

package hosts

import (
	"context"
	"fmt"
	"strings"
	"time"

	"waypoint/internal/task"
	"waypoint/test/must"
)

// isOff is the cause for a machine that is off or frozen.
const isOff = `Machine VICTIM (has been|is) off`

// partialFault is a way in which a machine fails.
type partialFault struct {
	name string
	// cause matches the first problem of the status. VICTIM stands for that machine, and ENDS for it and its peer. A
	// fault without a cause is harmless, so nothing may move.
	cause string
	// inject returns the function that ends the fault.
	inject func(b *breakage) (end func())
}

// breakage is where a fault hits. A fault of one link takes the one between victim and peer.
type breakage struct {
	*Lab
	victim, peer, third *Machine
	began               time.Time // A fault that takes time to build up moves this to when it bites.
}

func partialFaults() []partialFault {
	const unreached = `Machines ENDS cannot reach each other`
	const alone = `Machine VICTIM (has been off|is off|and its peers . . cannot reach each other)`
	const noService = `machine service does not answer on VICTIM`
	const noServer = `[Ss]erver VICTIM`
	return []partialFault{
		{"power off", isOff, powerOff},
		{"frozen", isOff, freezeFor(45 * time.Second)},
		{"cut off from both peers", alone, cutOff},
		{"one link cut", unreached, dropOnBridge(toPeer, fromPeer)},
		{"one link cut one way", unreached, dropOnBridge(toPeer)},
		{"one link flaps", unreached, flapLink},
		{"large packets vanish", `VICTIM .*cannot exchange large packets`, dropOnBridge(
			"ip saddr $victim ip daddr $others ip length > 1200", "ip saddr $others ip daddr $victim ip length > 1200")},
		{"port of Raft closed", noServer, dropOnBridge("ip saddr $others ip daddr $victim tcp dport 9701")},
		{"port of the service closed", `VICTIM .*cannot reach each other`, dropAtVictim("tcp dport 9707")},
		{"port of the mesh closed", `VICTIM .*through the mesh`, dropAtVictim("udp dport 9706")},
		{"port of the swarm closed", `lost contact with Docker on VICTIM`, dropAtVictim("tcp dport 2377")},
		{"server hangs", noServer, hang("waypoint-server")},
		{"server cannot start", noServer, keepFromStarting("waypoint-server")},
		{"runner cannot start", `runner on VICTIM|VICTIM needs attention`, keepFromStarting("waypoint-runner")},
		{"service hangs", noService, hang("waypoint-machine")},
		{"service cannot start", noService, keepFromStarting("waypoint-machine")},
		{"Docker hangs", `Docker (hangs )?on VICTIM`, hang("docker")},
		{"containerd hangs", `Docker (hangs )?on VICTIM`, hang("containerd")},
		{"Docker cannot start", `Docker does not run on VICTIM`, keepFromStarting("docker")},
		{"disk stalls", `disk of VICTIM finishes no writes`, stallDisk},
		{"disk read-only", `disk of VICTIM is read-only`, abortDisk},
		{"process table full", `Machine VICTIM can start no more processes`, runAway(takeProcesses)},
		{"memory exhausted", `Machine VICTIM (has run out|was short) of memory`, exhaustMemory},
		{"new connections vanish", `VICTIM .*cannot open new connections`, refuseConnections},
		{"forwarding off", `containers on VICTIM reach nothing outside`, stopForwarding},
		{"disk full", `disk of server VICTIM is nearly full`, fillDisk},
		{"half of the packets lost", `VICTIM .*cannot`, dropOnBridge(
			"ip saddr $victim ip daddr $others "+heavyLoss, "ip saddr $others ip daddr $victim "+heavyLoss)},
		{"firewall flushed", "", flushFirewall},
		{"5 in 100 packets lost", "", dropOnBridge("ip saddr $victim "+someLoss, "ip daddr $victim "+someLoss)},
		{"pause of 2 s", "", freezeFor(2 * time.Second)},
		{"all cores busy", "", func(b *breakage) func() { return keepBusy("while :; do :; done", 3, b.Machines...) }},
		{"disk busy", "", func(b *breakage) func() { return keepBusy(writeALot, 1, b.victim) }},
	}
}

const (
	toPeer    = "ip saddr $victim ip daddr $peer"
	fromPeer  = "ip saddr $peer ip daddr $victim"
	someLoss  = "numgen random mod 100 < 5"
	heavyLoss = "numgen random mod 100 < 50"
	writeALot = "while :; do dd if=/dev/zero of=/var/lib/docker/busy bs=1M count=256 conv=fsync; done"
)

func powerOff(b *breakage) (end func()) {
	b.PowerOff(b.victim.Name)
	return func() { b.PowerOn(b.victim.Name) }
}

func cutOff(b *breakage) (end func()) {
	return dropOnBridge("ip saddr $victim ip daddr $others", "ip saddr $others ip daddr $victim")(b)
}

func freezeFor(length time.Duration) func(*breakage) func() {
	return func(b *breakage) func() {
		freeze := b.command(b.t.Context(), "freeze", b.victim.Name, fmt.Sprint(length.Seconds()))
		must.NoError(b.t, freeze.Start())
		return func() { must.NoError(b.t, freeze.Wait()) }
	}
}

// dropOnBridge drops the packets that match rules of nftables, where no machine notices it.
func dropOnBridge(rules ...string) func(*breakage) func() {
	return func(b *breakage) func() {
		must.NoError(b.t, b.setBridgeRules(rules...))
		return func() { must.NoError(b.t, b.setBridgeRules()) }
	}
}

func (b *breakage) setBridgeRules(rules ...string) error {
	addrs := strings.NewReplacer("$victim", b.victim.Addr, "$peer", b.peer.Addr,
		"$others", "{ "+b.peer.Addr+", "+b.third.Addr+" }")
	script := "add table bridge lab; delete table bridge lab; add table bridge lab\n" +
		"add chain bridge lab forward { type filter hook forward priority 0; }\n"
	for _, rule := range rules {
		script += "add rule bridge lab forward " + addrs.Replace(rule) + " drop\n"
	}

	_, err := Output(b.Laptop("nft", script))
	return err
}

// flapLink cuts a link for 10 s in every 20.
func flapLink(b *breakage) (end func()) {
	const half = 10 * time.Second
	ctx, stop := context.WithCancel(b.t.Context())
	var flapping task.WaitGroup
	flapping.Go(func() {
		for ctx.Err() == nil {
			for _, rules := range [][]string{{toPeer, fromPeer}, nil} {
				if err := b.setBridgeRules(rules...); err != nil {
					b.t.Error(err)
				}
				_ = task.Sleep(ctx, half) // The link is mended before the loop ends.
			}
		}
	})

	return func() {
		stop()
		flapping.Wait()
	}
}

// dropAtVictim closes a port in the victim's own firewall, and so also inside the mesh.
func dropAtVictim(rule string) func(*breakage) func() {
	return func(b *breakage) func() { return drop(b.victim, `iifname != "lo" `+rule) }
}

func hang(unit string) func(*breakage) func() {
	return func(b *breakage) func() {
		b.victim.Run("systemctl kill --kill-who=main --signal=STOP " + unit)
		return func() { b.victim.Run("systemctl kill --kill-who=main --signal=CONT " + unit) }
	}
}

func keepFromStarting(unit string) func(*breakage) func() {
	return func(b *breakage) func() {
		file := "/run/systemd/system/" + unit + ".service.d/broken.conf"
		end := "systemctl kill --kill-who=main --signal=KILL " + unit
		if unit == "docker" {
			end = "systemctl restart --no-block docker" // Its containers would outlive a crash.
		}
		b.victim.Run(`install -D /dev/stdin ` + file + ` <<<$'[Service]\nExecStartPre=/bin/false'; systemctl daemon-reload; ` + end)

		return func() {
			b.victim.Run("rm " + file + "; systemctl daemon-reload; systemctl reset-failed; systemctl restart --no-block " + unit)
		}
	}
}

// stallDisk freezes the file system of the machine's only disk. It thaws by itself in the end, since nothing could take
// the lab down otherwise.
func stallDisk(b *breakage) (end func()) {
	b.victim.Run(`setsid --fork sh -c 'sleep 180; fsfreeze --unfreeze /var/lib/docker' >/dev/null 2>&1
		fsfreeze --freeze /var/lib/docker`)
	return func() { b.victim.Run("fsfreeze --unfreeze /var/lib/docker") }
}

// abortDisk does to that file system what an error of the disk does. Only a reboot mends it.
func abortDisk(b *breakage) (end func()) {
	b.victim.Run("mount -o remount,abort /var/lib/docker")
	return func() { powerOff(b)() }
}

// These programs in Perl take all that is left of a resource, also what becomes free later.
const (
	takeProcesses = `for (1 .. 50000) { $child = fork; defined $child or select(undef, undef, undef, 0.005), next;
		$child or exec qw(sleep 240) } sleep 240`
	takeMemory = `for (1 .. 4000) { open F, "/proc/meminfo"; ($left) = join("", <F>) =~ /MemAvailable: *(\d+)/;
		push @all, "x" x ($left > 400000 ? 1e8 : 3e6) if $left > 25000; select(undef, undef, undef, $left > 400000 ? 0.3 : 0.06) }`
)

// runAway runs a program outside of containers. The commands of the lab are outside of the cap on processes.
func runAway(program string) func(*breakage) func() {
	return func(b *breakage) func() {
		b.victim.Run(`systemd-run --quiet --collect --unit=runaway -p RuntimeMaxSec=240 -p TasksMax=infinity ` +
			`-p OOMScoreAdjust=-1000 -p KillSignal=SIGKILL perl -e '` + program + `'`)
		return func() { b.victim.Run("systemctl stop runaway") }
	}
}

func exhaustMemory(b *breakage) (end func()) {
	end = runAway(takeMemory)(b)
	b.victim.Run(`timeout 90 sh -c 'until grep -Eq "^MemAvailable: +[0-2]?[0-9]{1,5} kB" /proc/meminfo; do sleep 0.2; done'`)
	b.began = time.Now()
	return end
}

// refuseConnections does what a full table of tracked connections does. That table belongs to the real machine.
func refuseConnections(b *breakage) (end func()) {
	b.victim.Run(`nft add table inet full; for hook in prerouting output; do
		nft "add chain inet full $hook { type filter hook $hook priority -190; }; add rule inet full $hook ct state new drop"
	done`)
	return func() { b.victim.Run("nft delete table inet full") }
}

func stopForwarding(b *breakage) (end func()) {
	b.victim.Run("echo 0 >/proc/sys/net/ipv4/ip_forward")
	return func() { b.victim.Run("echo 1 >/proc/sys/net/ipv4/ip_forward") }
}

func fillDisk(b *breakage) (end func()) {
	b.victim.Run(`for size in 1G 64M 1M 4K; do
		while fallocate --length=$size "/var/lib/filler-$size-$((n += 1))" 2>/dev/null; do :; done
	done; true`)
	return func() { b.victim.Run("rm /var/lib/filler-*") }
}

// flushFirewall does what a restart of nftables.service does. The machine must mend that by itself.
func flushFirewall(b *breakage) (end func()) {
	const listRules = `iptables-save | { grep -- '^-A' || true; } | sort`
	before := b.victim.Run(listRules)
	b.victim.Run("nft flush ruleset")
	b.Until(10*time.Second, func() error {
		if after := b.victim.Run(listRules); after != before {
			return fmt.Errorf("the rules are:\n%s\nwant:\n%s", after, before)
		}
		return nil
	})
	return func() {}
}

// keepBusy runs copies of a script on machines.
func keepBusy(script string, copies int, machines ...*Machine) (end func()) {
	const start = `for i in $(seq %d); do systemd-run --quiet --unit=busy-$i -p RuntimeMaxSec=180 sh -c '%s'; done`
	for _, m := range machines {
		m.Run(fmt.Sprintf(start, copies, script))
	}

	return func() {
		for _, m := range machines {
			m.Run("systemctl stop 'busy-*'; rm -f /var/lib/docker/busy")
		}
	}
}
