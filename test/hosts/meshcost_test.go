//go:build hosts

package hosts

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

// TestCostOfTheMesh measures the figures of docs/reference/performance.md. One swarm takes turns with and without
// WireGuard, so that a changing load on the real machine affects both alike.
func TestCostOfTheMesh(t *testing.T) {
	const rounds = 3
	l := StartCluster(t)
	b, others := splitByPrimary(l)
	a := others[0] // The clients are on another machine than the primary.
	a.Install("iperf3")
	b.Install("iperf3")

	// The programs of the machines run in the networks of two containers.
	start := "docker run --detach --name=bench --network=" + guestbookNetwork + " postgres:15 sleep infinity"
	const inContainer = "nsenter --net --target=$(docker inspect --format '{{.State.Pid}}' bench) "
	a.Run(start)
	b.Run(start + " && systemd-run " + inContainer + "iperf3 --server")
	target := b.Run("docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' bench")
	a.Run(`grep -hz ^DATABASE_URL= /proc/$(pgrep --newest --exact guestbook)/environ | tr '\0' '\n' >database.env
		docker exec bench sh -c "echo \"INSERT INTO entries (name, message) VALUES ('bench', '')\" >/tmp/insert.sql"`)
	commits := `docker exec --env-file=database.env bench sh -c 'pgbench -n -T 5 -c %d -f /tmp/insert.sql "$DATABASE_URL"'`
	benchmarks := []struct{ name, script, figure string }{
		{"Mbit/s of one TCP connection", inContainer + "iperf3 --time=4 --format=m --client=" + target, `([\d.]+) Mbits/sec +receiver`},
		{"commits/s of 1 client", fmt.Sprintf(commits, 1), `tps = ([\d.]+)`},
		{"commits/s of 8 clients", fmt.Sprintf(commits, 8), `tps = ([\d.]+)`},
	}

	figures := map[bool][][]float64{false: make([][]float64, len(benchmarks)), true: make([][]float64, len(benchmarks))}
	for range rounds {
		for _, isEncrypted := range []bool{false, true} {
			useMesh(l, isEncrypted)
			for i, benchmark := range benchmarks {
				figures[isEncrypted][i] = append(figures[isEncrypted][i], measure(t, a, benchmark.script, benchmark.figure))
			}
		}
	}
	for i, benchmark := range benchmarks {
		plain, encrypted := figures[false][i], figures[true][i]
		var ratios []float64
		for round := range rounds {
			ratios = append(ratios, encrypted[round]/plain[round])
		}
		t.Logf("%s: %.0f without the mesh, %.0f with it; ratio %.2f (%.2f to %.2f)",
			benchmark.name, median(plain), median(encrypted), median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
	load, err := os.ReadFile("/proc/loadavg")
	must.NoError(t, err)
	t.Logf("the load of the real machine: %s", load)
}

// useMesh lets the machines reach each other's mesh addresses through WireGuard, or directly on their link.
func useMesh(l *Lab, isEncrypted bool) {
	meshAddrs := map[*Machine]string{}
	for _, m := range l.Machines {
		meshAddrs[m] = m.Run("docker info --format '{{.Swarm.NodeAddr}}'")
	}
	for _, m := range l.Machines {
		script := []string{"systemctl stop waypoint-machine", "nft delete table inet waypoint"}
		for other, addr := range meshAddrs {
			if other != m {
				script = append(script, fmt.Sprintf("ip route add %s via %s src %s proto 99", addr, other.Addr, meshAddrs[m]))
			}
		}
		if isEncrypted {
			script = []string{"ip route flush proto 99", "systemctl start waypoint-machine"}
		}
		m.Run(strings.Join(script, " && "))
	}
	l.Until(2*time.Minute, func() error { return sign(l, "switched") })
}

// measure runs a script, and returns the positive number in the first group of a pattern.
func measure(t *testing.T, m *Machine, script, pattern string) float64 {
	t.Helper()
	output := m.Run(script)
	match := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if match == nil {
		t.Fatalf("%s has printed no figure:\n%s", script, output)
	}
	figure, err := strconv.ParseFloat(match[1], 64)
	if err != nil || figure <= 0 {
		t.Fatalf("%s has printed the figure %s", script, match[1])
	}
	return figure
}

func median(figures []float64) float64 { return slices.Sorted(slices.Values(figures))[len(figures)/2] }
