package notify

import (
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/rpc/rpctest"
)

// addCopies makes a volume with copies on three machines whose runners are connected, and returns its ID.
func (w *world) addCopies() string {
	id, _ := rpctest.Copies(w.Fixture)
	for _, name := range []string{"a", "b", "c"} {
		w.connectRunner(name)
	}
	return id
}

func TestTheTroubleOfAVolumeWithCopiesIsTold(t *testing.T) {
	simulate(t, func(w *world) {
		id := w.addCopies()
		lose := func(names ...string) {
			w.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Down: names, Lost: names}})
		}
		w.addTarget("good")
		w.hears(soon)
		lose("a", "b")
		events := w.hears(soon,
			"Machine a has been off for 4 minutes", "Machine b has been off for 4 minutes", "Volume data of shop has no primary machine")
		w.says(events[2], "b does not answer", "volume list -project=shop")
		lose("a")
		for _, name := range []string{"c", "b"} {
			rpctest.Hold(w.Fixture, id, name, &copiespb.Holding{Generation: 2, Round: &copiespb.Round{Generation: 1}})
		}
		rpctest.Hold(w.Fixture, id, "b", &copiespb.Holding{Generation: 2, Writing: true})
		w.hears(55*time.Second,
			"Volume data of shop was taken over by b", "Machine b is back", "Volume data of shop has a primary machine again")
	})
}

func TestAStoreThatFillsIsTold(t *testing.T) {
	simulate(t, func(w *world) {
		w.addCopies()
		w.addTarget("good")
		w.Report("b", &machinepb.Facts{BootId: "boot1", Store: &copiespb.StoreFacts{UsedBytes: 90, LimitBytes: 100}})
		w.says(w.hears(soon, "The volume storage on b needs attention")[0], "nearly full")
	})
}

func TestDamageIsToldWithItsFile(t *testing.T) {
	simulate(t, func(w *world) {
		id := w.addCopies()
		w.addTarget("good")
		w.hears(soon)
		damage := &copiespb.Damage{Files: []string{"2024/scan.pdf"}}
		rpctest.Hold(w.Fixture, id, "b", &copiespb.Holding{Generation: 1, Integrity: &copiespb.Integrity{Damage: damage}})
		w.says(w.hears(soon, "Volume data of shop has damaged files")[0], "the copy on b", "2024/scan.pdf")
		rpctest.Hold(w.Fixture, id, "c", &copiespb.Holding{Generation: 1, Integrity: &copiespb.Integrity{Repaired: damage}})
		w.says(w.hears(soon, "Volume data of shop had a bad copy")[0], "the copy on c", "2024/scan.pdf")
	})
}
