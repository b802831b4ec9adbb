package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/amount"
)

// The kinds of trouble that a volume with copies can have.
const (
	TroubleStopped = "stopped" // nobody writes, and that does not end by itself soon
	TroubleAlone   = "alone"   // the writer confirms without a copy
	TroubleBehind  = "behind"  // a copy lacks changes
	TroubleDamaged = "damaged" // a holder cannot read files, or has other ones than the writer
	TroubleRebuilt = "rebuilt" // a copy was damaged, and a user should look into that
	TroubleStore   = "store"   // the store of a holder fails or is nearly full
	TroubleFull    = "full"    // the volume may not grow
	TroubleFilling = "filling" // the volume will soon be full
	TroubleAside   = "aside"   // a former writer keeps files that the volume lacks
)

const (
	// slowHandover is how long a handover may take before it counts as trouble.
	slowHandover = time.Minute
	// firstCopyTime is how long a new writer may be without confirmers before that counts as trouble.
	firstCopyTime = 10 * time.Second
	// StoreFull is the share of its limit, in percent, from which a store is nearly full.
	StoreFull = 85
)

// Trouble is something about a volume with copies that needs attention.
type Trouble struct {
	Kind string
	Text string // what is the matter, in words that can follow the volume's name
	Next string // what to do; empty if there is nothing to do
	// Machines are the holders that do not write or do not keep up, if that is the trouble.
	Machines []string
}

// String returns the text with what to do.
func (t Trouble) String() string {
	if t.Next == "" {
		return t.Text
	}
	return t.Text + ": " + t.Next
}

// CopiesTroubles says what needs attention about a volume, the worst first. A nil volume has no trouble.
func (tx *Tx) CopiesTroubles(v *copiespb.Volume, now time.Time) (troubles []Trouble) {
	if v == nil || v.GetRemoved() || v.GetFill() != nil {
		return nil
	}
	world := tx.worldWithoutLoads(v.GetProject(), v.GetWorkspace(), now)
	if world.IsStranded(v) || isChanging(v) {
		troubles = tx.stopped(v, world)
	} else {
		troubles = lagging(v, world)
	}
	troubles = slices.Concat(troubles, tx.shortOfRoom(v, now), damagedHolders(v), rebuiltCopies(v))
	for _, h := range v.GetHolders() {
		name := h.GetMachine()
		if problem := StoreProblem(tx.Machine(name).GetFacts().GetStore()); problem != "" {
			troubles = append(troubles, Trouble{TroubleStore, "the volume storage on " + name + " " + problem, StoreRemedy, nil})
		}
	}
	return append(troubles, asides(v, now)...)
}

// StoreRemedy says what to do about a StoreProblem.
const StoreRemedy = `see "waypoint machine check"; if it is full, make room on that machine's disk, or remove volumes`

// StoreProblem completes a sentence about a store that fails or is nearly full, or returns "".
func StoreProblem(store *copiespb.StoreFacts) string {
	used, limit := store.GetUsedBytes(), store.GetLimitBytes()
	switch {
	case store.GetProblem() != "":
		return "has a problem (" + store.GetProblem() + ")"
	case limit > 0 && float64(used) >= float64(limit)*StoreFull/100:
		return fmt.Sprintf("is nearly full, with %s of %s used", amount.Bytes(used), amount.Bytes(limit))
	}
	return ""
}

// stopped says why nobody writes to a volume. It says nothing about a handover that takes its usual course.
func (tx *Tx) stopped(v *copiespb.Volume, world handover.World) []Trouble {
	writer := v.GetWriter()
	force := fmt.Sprintf("run \"waypoint volume move -project=%s -workspace=%s -accept-loss %s\", "+
		"which takes the newest copy that answers", v.GetProject(), v.GetWorkspace(), v.GetName())
	trouble := Trouble{Kind: TroubleStopped, Machines: []string{writer}}
	inHandover := v.GetPhase() == copiespb.Volume_PHASE_HANDOVER
	switch {
	case world.IsStranded(v) && inHandover:
		trouble.Text = "its handover cannot finish, because " + awaitedText(v, world)
		trouble.Next = "bring the machines with its copies back, or " + force
	case world.IsStranded(v):
		trouble.Text = "its primary machine " + writer + " does not answer"
		trouble.Next = "bring " + writer + " back, or " + force
		if v.Holder(writer) == nil {
			trouble.Text = "its primary machine " + writer + " was removed"
			trouble.Next = force
		} else if v.Hangs(writer) {
			trouble.Text = "the volume storage of its primary machine " + writer + " hangs"
		} else if !world.Down(v, writer) {
			trouble.Text = fmt.Sprintf("its primary machine %s cannot write%s", writer, problemOf(v, writer))
		}
		if len(v.GetHolders()) == 1 && v.Holder(writer) != nil {
			trouble.Text += ", and no other machine keeps it"
			trouble.Next = "bring " + writer + " back"
			break
		}
		obstacle := tx.TakeoverObstacle(v)
		if obstacle == "" {
			trouble.Text += ", so a copy is about to take over"
			trouble.Next = ""
			break
		}
		trouble.Text += ", and no copy takes over by itself, because " + obstacle
	case world.Now.Sub(v.GetPhaseAt().AsTime()) < slowHandover:
		return nil
	case v.GetPhase() == copiespb.Volume_PHASE_STARTING:
		trouble.Text = "its apps have not been sent to " + writer + " yet"
		trouble.Next = `see "waypoint job list"`
	default:
		trouble.Text = fmt.Sprintf("%s has not opened it yet%s", writer, problemOf(v, writer))
		if inHandover {
			trouble.Text = "its handover is slow, because " + awaitedText(v, world)
		}
		trouble.Next = `see "journalctl -u waypoint-machine" there`
	}
	return []Trouble{trouble}
}

// awaitedText says what the handover of a volume waits for.
func awaitedText(v *copiespb.Volume, world handover.World) string {
	h := v.GetHandover()
	awaited := world.Awaited(v)
	switch {
	case h.GetRound() != nil && world.Down(v, h.GetSource()):
		return "only " + h.GetSource() + " has the newest files, and does not answer"
	case h.GetRound() != nil:
		return fmt.Sprintf("%s is still receiving the files%s", h.GetTo(), problemOf(v, h.GetTo()))
	case len(awaited) > 0:
		return "it has no word from " + strings.Join(awaited, ", ")
	}
	return "no copy that answers is known to have all confirmed writes"
}

// problemOf returns the problem that a holder has reported, in parentheses after a space, or "".
func problemOf(v *copiespb.Volume, machine string) string {
	return inParentheses(v.Holder(machine).GetHolding().GetProblem())
}

func inParentheses(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// lagging says which copies of an active volume are behind, and whether that leaves the writer alone.
func lagging(v *copiespb.Volume, world handover.World) (troubles []Trouble) {
	writer := v.GetWriter()
	lags := handover.Current(v, writer).GetLags()
	var copies []string
	for _, h := range v.GetHolders() {
		name := h.GetMachine()
		if name == writer || h.GetLeaving() || v.IsSurplus(name) {
			continue
		}
		copies = append(copies, name)
		at := slices.IndexFunc(lags, func(l *copiespb.Lag) bool { return l.GetMachine() == name })
		switch {
		case world.Down(v, name):
			troubles = append(troubles, Trouble{TroubleBehind, "the copy on " + name + " does not answer",
				`bring that machine back, or use "waypoint machine replace" if it is gone for good`, []string{name}})
		case at >= 0 && lags[at].GetFirstCopy() != nil:
			first := lags[at].GetFirstCopy()
			text := fmt.Sprintf("the copy on %s is getting all files, and has %s of about %s in attempt %d%s", name,
				amount.Bytes(first.GetBytes()), amount.Bytes(v.Bytes()), first.GetAttempt(), inParentheses(lags[at].GetProblem()))
			troubles = append(troubles, Trouble{TroubleBehind, text,
				"keep both machines running, because a first copy begins again after any break", []string{name}})
		case at >= 0:
			behind := amount.Span(max(world.Now.Sub(lags[at].GetSince().AsTime()), time.Second))
			text := fmt.Sprintf("the copy on %s is %s behind%s", name, behind, inParentheses(lags[at].GetProblem()))
			troubles = append(troubles, Trouble{TroubleBehind, text,
				`if that lasts, see "waypoint machine check"`, []string{name}})
		}
	}
	wantsCopies := v.GetOptions().GetCopies() > 1 && (len(copies) > 0 || len(world.Machines) > 1)
	isSettled := world.Now.Sub(v.GetPhaseAt().AsTime()) >= firstCopyTime
	if wantsCopies && isSettled && len(v.GetConfirmers()) == 0 {
		alone := Trouble{Kind: TroubleAlone, Text: "new writes are only on " + writer + ", so no copy would take over"}
		alone.Machines = copies
		if len(troubles) == 0 {
			alone.Next = `if that lasts, see "waypoint machine check"`
		}
		troubles = append([]Trouble{alone}, troubles...)
	}
	if problem := handover.Current(v, writer).GetProblem(); problem != "" {
		troubles = append(troubles, Trouble{TroubleBehind, "its primary machine " + writer + " has a problem (" + problem + ")",
			`see "journalctl -u waypoint-machine" there`, []string{writer}})
	}
	return troubles
}

// asides names what former writers keep after a takeover that may have lost confirmed writes. After other takeovers,
// their files have nothing that anybody was promised.
func asides(v *copiespb.Volume, now time.Time) (troubles []Trouble) {
	reason := v.GetHandover().GetReason()
	if reason != copiespb.Handover_REASON_FORCED && reason != copiespb.Handover_REASON_RECOVERY {
		return nil
	}
	for _, h := range v.GetHolders() {
		for _, aside := range h.GetHolding().GetAsides() {
			if until := aside.GetKeptUntil().AsTime(); until.After(now) {
				text := fmt.Sprintf("%s keeps its former files in %s until %s",
					h.GetMachine(), aside.GetPath(), until.Format("2006-01-02 15:04 UTC"))
				troubles = append(troubles, Trouble{TroubleAside, text, "copy from there what the volume lacks", nil})
			}
		}
	}
	return troubles
}
