package btrfs_test

import (
	"bytes"
	"testing"

	"waypoint/errs"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestACloneCostsItsChanges(t *testing.T) {
	eachWay(t, func(t *testing.T, p *pair) {
		p.write("photo", noise(8*mib))
		p.shell("echo first >note; ln note link")
		p.round()
		origin := p.last
		p.shell("echo damage >note; mkdir later")
		p.round()

		clone := btrfs.Clone{Volume: p.writer, ID: "c"}
		must.NoError(t, clone.Make(origin))
		command(t, "sh", "-ec", `cd "$0"; echo second >>note; echo new >new`, clone.Path())
		must.NoError(t, clone.Make(origin)) // A repeated job goes on with it.
		must.NoError(t, clone.Seal("staged"))
		p.wantChanged(false, "the work in a clone")

		p.last = "staged"
		stream := p.stream(origin)
		if len(stream) > 16*kib {
			t.Errorf("the copy gets %d bytes", len(stream))
		}
		must.NoError(t, p.copy.Receive(t.Context(), p.last, bytes.NewReader(stream)))
		wantSame(t, clone.Path(), p.copy.SnapshotPath(p.last))
		must.NoError(t, clone.Remove())
		if left, err := btrfs.Clones(p.writer); len(left) > 0 || err != nil {
			t.Errorf("the volume still has the clones %v: %v", left, err)
		}

		must.NoError(t, p.writer.SetAside(p.generation))
		p.generation++
		must.NoError(t, p.writer.MakeLive(p.generation, p.last))
		p.shell(`test "$(echo $(cat link))" = "first second"; test ! -e later; echo third >>note`)
		p.round()
	})
}

// A file in a clone and one that the apps make at that moment get the same inode number and transaction.
func TestNoWrongDifferenceIsSentBetweenAClonesFilesAndTheApps(t *testing.T) {
	kinds := map[string]string{"file": "echo $0 >new", "directory": "mkdir new; echo $0 >new/file", "link": "ln -s $0 new"}
	writer, copy := open(t, btrfstest.New(t)), open(t, btrfstest.New(t))
	for ofApps := range kinds {
		for ofClone := range kinds {
			t.Run(ofApps+" and "+ofClone, func(t *testing.T) {
				p := pairOf(t, writer, copy, ofApps+ofClone)
				p.round()
				clone := btrfs.Clone{Volume: p.writer, ID: "c"}
				must.NoError(t, clone.Make(p.last))
				p.shell(kinds[ofApps])
				command(t, "sh", "-ec", `cd "$0"; `+kinds[ofClone], clone.Path())
				must.NoError(t, clone.Seal("staged"))
				p.round()

				var stream bytes.Buffer
				err := p.writer.Send(t.Context(), "staged", p.last, &stream)
				if errs.Is(err, errs.Invalid) && (ofApps != ofClone || ofApps == "link") {
					stream.Reset()
					err = p.writer.Send(t.Context(), "staged", "", &stream)
				}
				must.NoError(t, err)
				must.NoError(t, p.copy.Receive(t.Context(), "staged", &stream))
				wantSame(t, clone.Path(), p.copy.SnapshotPath("staged"))
			})
		}
	}
}
