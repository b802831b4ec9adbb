package check

import (
	"fmt"
	"slices"
	"time"

	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

const seeVolumes = `see "waypoint volume list"`

// checkAppOnCopies is for a service that runs on the writer of its volumes, and goes where they go.
func (k *checker) checkAppOnCopies(app inventory.App) {
	if app.Obstacle != "" {
		name := inventory.Title("app", app.Ref)
		text := name + " stops, because no other machine takes over its volumes: " + app.Obstacle
		f := outage(NoTakeover, app.Ref, text, seeVolumes)
		f.BlocksDrain = app.Stuck
		k.add(app.Home, f)
	}
	serves := func(instance inventory.Instance) bool { return instance.Serves }
	if !app.Untracked && !slices.ContainsFunc(app.Instances, serves) {
		k.addAlreadyDown(app)
	}
}

// checkCopies is for a volume with copies.
func (k *checker) checkCopies(volume inventory.Volume) {
	name := inventory.Title("volume", volume.Ref)
	copies := volume.Copies
	switch {
	case len(copies.GetConfirmers()) == 0 && len(copies.GetHolders()) < 2:
		text := name + " has no copy on another machine" + k.volumeFallback(volume)
		remedy := `add a machine that has btrfs with "waypoint machine add"`
		k.add(volume.Machine, loss(NoCurrentCopy, volume.Ref, text, remedy))
	case len(copies.GetConfirmers()) == 0:
		text := name + " has no copy that is up to date: its newest writes are lost"
		k.add(volume.Machine, loss(NoCurrentCopy, volume.Ref, text, "wait for its copies to catch up: "+seeVolumes))
	case copies.GetOptions().GetAsynchronous():
		text := name + " fails over, but can lose its last writes: responses do not wait for its copies"
		k.add(volume.Machine, note(AsyncReplication, volume.Ref, text, "remove synchronous = false from its block"))
	}
	for _, lag := range copies.Holder(copies.GetWriter()).GetHolding().GetLags() {
		behind := amount.Span(max(k.Now.Sub(lag.GetSince().AsTime()), time.Second))
		text := fmt.Sprintf("the copy of %s on %s is %s behind", name, lag.GetMachine(), behind)
		if lag.GetProblem() != "" {
			text += ": " + lag.GetProblem()
		}
		k.addGeneral(note(CopyBehind, volume.Ref, text, seeVolumes))
	}
	for _, h := range copies.GetHolders() {
		if damage := copies.Damage(h.GetMachine()); damage != nil {
			text := fmt.Sprintf("%s is damaged on %s, which %s", name, h.GetMachine(), damage.Describe())
			k.addGeneral(note(CopyDamaged, volume.Ref, text, seeVolumes))
		}
	}
	k.checkBackup(name, volume.Ref, volume.Backup)
}

// checkStores notes the machines that cannot keep copies, or soon no more.
func (k *checker) checkStores() {
	const remedy = `see "Volume storage" in "waypoint help machines"`
	for _, m := range k.Machines {
		if problem := k.StoreProblem(m); problem != "" {
			k.addGeneral(note(Store, nil, m.Name+": "+problem, remedy))
		}
	}
}
