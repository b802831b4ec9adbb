package copies

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/machine/btrfs"
)

// round is a copiespb.Round that can be compared with ==. The zero value is no round.
type round struct{ generation, sequence uint64 }

func roundOf(r *copiespb.Round) round { return round{r.GetGeneration(), r.GetSequence()} }

func (r round) isZero() bool { return r == round{} }

func (r round) proto() *copiespb.Round {
	if r.isZero() {
		return nil
	}
	return &copiespb.Round{Generation: r.generation, Sequence: r.sequence}
}

func (r round) compare(other round) int {
	return cmp.Or(cmp.Compare(r.generation, other.generation), cmp.Compare(r.sequence, other.sequence))
}

// name returns the name of the round's snapshot in a store, or "" for no round.
func (r round) name() string {
	if r.isZero() {
		return ""
	}
	return fmt.Sprintf("%d-%d", r.generation, r.sequence)
}

// parseRound is the inverse of name.
func parseRound(name string) (r round, ok bool) {
	_, err := fmt.Sscanf(name, "%d-%d", &r.generation, &r.sequence)
	return r, err == nil && r.name() == name
}

// rounds is a set of rounds, oldest first. Its methods return new sets, so a set can be shared.
type rounds []round

func newRounds(all ...round) rounds {
	set := slices.DeleteFunc(slices.Clone(all), round.isZero)
	slices.SortFunc(set, round.compare)
	return slices.Compact(set)
}

func roundsOf(all []*copiespb.Round) rounds {
	var set []round
	for _, r := range all {
		set = append(set, roundOf(r))
	}
	return newRounds(set...)
}

// storedRounds returns the rounds that a volume has on this machine.
func storedRounds(files *btrfs.Volume) (rounds, error) {
	names, err := files.Snapshots()
	if err != nil {
		return nil, fmt.Errorf("list the rounds: %w", err)
	}
	return roundsNamed(names), nil
}

// roundsNamed returns the rounds among some snapshots.
func roundsNamed(names []string) rounds {
	var set []round
	for _, name := range names {
		if r, ok := parseRound(name); ok {
			set = append(set, r)
		}
	}
	return newRounds(set...)
}

func (s rounds) proto() []*copiespb.Round {
	var all []*copiespb.Round
	for _, r := range s {
		all = append(all, r.proto())
	}
	return all
}

func (s rounds) names() []string {
	var all []string
	for _, r := range s {
		all = append(all, r.name())
	}
	return all
}

func (s rounds) has(r round) bool { return slices.Contains(s, r) }

func (s rounds) with(more ...round) rounds { return newRounds(slices.Concat(s, more)...) }

func (s rounds) without(other rounds) rounds { return slices.DeleteFunc(slices.Clone(s), other.has) }

// shared returns the rounds that both sets have.
func (s rounds) shared(other rounds) rounds { return s.without(s.without(other)) }

// upTo returns the rounds of a generation and of the earlier ones.
func (s rounds) upTo(generation uint64) rounds {
	return slices.DeleteFunc(slices.Clone(s), func(r round) bool { return r.generation > generation })
}

// newest returns the newest round, or no round if the set is empty.
func (s rounds) newest() round {
	if len(s) == 0 {
		return round{}
	}
	return s[len(s)-1]
}

// newestIn is like newest, for the rounds of one generation.
func (s rounds) newestIn(generation uint64) round {
	return slices.DeleteFunc(slices.Clone(s), func(r round) bool { return r.generation != generation }).newest()
}

// before returns the last few rounds of a round's generation that are older than it. A round can catch a file while an
// app overwrites it, and these then have what the file was before.
func (s rounds) before(r round) rounds {
	isOther := func(other round) bool { return other.generation != r.generation || other.sequence >= r.sequence }
	older := slices.DeleteFunc(slices.Clone(s), isOther)
	return older[max(0, len(older)-copiespb.EarlierRounds):]
}

// next returns the name for a round that is taken now, in a generation.
func (s rounds) next(generation uint64, now time.Time) round {
	return round{generation: generation, sequence: max(uint64(now.UnixMicro()), s.newestIn(generation).sequence+1)}
}

// parents returns what a volume's holders must keep so that each of them can send only differences to each other one:
// the newest round that each two of them share.
func parents(holders ...rounds) rounds {
	var needed []round
	for i, one := range holders {
		for _, other := range holders[i+1:] {
			needed = append(needed, one.shared(other).newest())
		}
	}
	return newRounds(needed...)
}

// namedRounds returns the rounds of those of a volume's snapshots that all holders keep.
func namedRounds(v *copiespb.Volume) rounds {
	var named []round
	for _, s := range keptSnapshots(v) {
		named = append(named, roundOf(s.GetRound()))
	}
	return newRounds(named...)
}

// takeRound returns a round with all that was written in a generation. It takes a new one only if the files differ from
// the newest of the stored rounds.
func takeRound(files *btrfs.Volume, generation uint64, stored rounds) (round, error) {
	newest := stored.newestIn(generation)
	if !newest.isZero() {
		changed, err := files.Changed(generation, newest.name())
		if err != nil {
			return round{}, fmt.Errorf("look for changes: %w", err)
		}
		if !changed {
			return newest, nil
		}
	}
	next := stored.next(generation, time.Now())
	if err := files.Snapshot(generation, next.name()); err != nil {
		return round{}, fmt.Errorf("take a snapshot: %w", err)
	}
	return next, nil
}
