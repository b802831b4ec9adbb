package data

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"waypoint/test/machines"
)

//go:embed probe.sh
var probeScript string

const probeSchema = `
CREATE TABLE probes (began bigint);
CREATE FUNCTION micros() RETURNS bigint RETURN extract(epoch FROM clock_timestamp()) * 1e6;
CREATE FUNCTION probe() RETURNS TABLE (began bigint, timeline text) LANGUAGE plpgsql AS $$ BEGIN
	IF NOT pg_is_in_recovery() THEN
		RETURN QUERY INSERT INTO probes VALUES (micros()) RETURNING probes.began, substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8);
	END IF;
END $$`

// probes ask each member's PostgreSQL directly whether it is a primary, and try to write to it. They depend on neither
// the lock, Patroni, the proxies nor the network. All machines have the same clock.
type probes struct {
	logf    func(string, ...any)
	running sync.WaitGroup

	mu     sync.Mutex
	newest map[string]state // by member
	terms  []*term
	writes []write // in the order of their confirmations
}

// state is an answer of a member.
type state struct {
	at       time.Time
	term     *term // nil: it is in recovery
	replicas int   // that stream from it
}

// term is a time in which a member was out of recovery whenever it was asked.
type term struct {
	member      string
	first, last time.Time
}

// write is one that a member has confirmed.
type write struct {
	member, timeline string // timelines have eight digits
	began, confirmed time.Time
}

// start probes the member on a machine, until that is switched off.
func (p *probes) start(m *machines.Machine) error {
	cmd := exec.Command("bash", "-c", probeScript)
	m.Enter(cmd)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("probe %s: %w", m.Name, err)
	}
	p.running.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			p.note(strings.Split(lines.Text(), "|"), time.Now())
		}
		_ = cmd.Wait() // it ends with the machine
	})
	return nil
}

func (p *probes) note(fields []string, now time.Time) {
	if len(fields) < 4 {
		return // psql prints empty lines between its results
	}
	micros, _ := strconv.ParseInt(fields[2], 10, 64)
	member, at := fields[1], time.UnixMicro(micros)
	p.mu.Lock()
	defer p.mu.Unlock()
	if fields[0] == "write" {
		p.writes = append(p.writes, write{member, fields[3], at, now})
		return
	}
	next, previous := state{at: at}, p.newest[member]
	next.replicas, _ = strconv.Atoi(fields[len(fields)-1])
	if fields[3] == "t" {
		if next.term = previous.term; next.term == nil {
			next.term = &term{member: member, first: at}
			p.terms = append(p.terms, next.term)
			p.logf("%s is out of recovery", member)
		}
		next.term.last = at
	}
	if p.newest == nil {
		p.newest = map[string]state{}
	}
	p.newest[member] = next
}

// replicating returns an error unless n members answer, and all others stream from one that is the primary.
func (p *probes) replicating(n int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	answer, primaries, replicas := 0, 0, 0
	for _, s := range p.newest {
		if time.Since(s.at) > 2*time.Second {
			continue
		}
		if answer++; s.term != nil {
			primaries, replicas = primaries+1, s.replicas
		}
	}
	if answer != n || primaries != 1 || replicas != n-1 {
		return fmt.Errorf("%d of %d members answer, %d as a primary, from which %d stream", answer, n, primaries, replicas)
	}
	return nil
}

// lastAsPrimary returns when a member was last seen out of recovery, of the term that it had at a time.
func (p *probes) lastAsPrimary(member string, at time.Time) (last time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.terms {
		if r.member == member && r.first.Before(at) {
			last = r.last
		}
	}
	return last
}

// promotedSince reports whether writes were confirmed on a new timeline after a time.
func (p *probes) promotedSince(at time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := ""
	for _, w := range p.writes {
		if w.confirmed.Before(at) {
			before = w.timeline
		} else if w.timeline != before {
			return true
		}
	}
	return false
}

// twoPrimaries returns an error if, since a time, a member was out of recovery after another one had left it, or has confirmed a
// write that began after another member had confirmed one on the same timeline or a later one.
func (p *probes) twoPrimaries(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	writes := slices.DeleteFunc(slices.Clone(p.writes), func(w write) bool { return w.confirmed.Before(since) })
	for i, w := range writes {
		for _, earlier := range writes[:i] {
			if earlier.member != w.member && earlier.timeline >= w.timeline && earlier.confirmed.Before(w.began) {
				return fmt.Errorf("%s has confirmed a write on timeline %s, after %s on timeline %s", w.member, w.timeline, earlier.member, earlier.timeline)
			}
		}
	}
	for i, r := range p.terms {
		for _, earlier := range p.terms[:i] {
			if earlier.last.After(since) && earlier.last.After(r.first) {
				return fmt.Errorf("%s was still out of recovery %s after %s had left it", earlier.member, earlier.last.Sub(r.first), r.member)
			}
		}
	}
	return nil
}

// missing returns how many of the confirmed writes a primary lacks.
func (p *probes) missing(ctx context.Context, primary Member) (int, error) {
	p.mu.Lock()
	confirmed := slices.Clone(p.writes)
	p.mu.Unlock()
	list, err := primary.SQL(ctx, "SELECT began FROM probes")
	has := map[string]bool{}
	for began := range strings.FieldsSeq(list) {
		has[began] = true
	}
	return len(slices.DeleteFunc(confirmed, func(w write) bool { return has[strconv.FormatInt(w.began.UnixMicro(), 10)] })), err
}
