package twin

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/test/must"
)

// write changes a store without a log entry.
func write(store *state.Store, project *projectpb.Project) {
	entry := store.Begin()
	state.Put(entry.Command(), project)
	entry.Commit(1, time.Unix(1, 0))
}

// newPair returns a pair whose twin has caught up with a project that was written to the original's store.
func newPair(t *testing.T) *Pair {
	store := state.New()
	pair := New(fsm.New(store, hclog.NewNullLogger()), store)
	write(store, &projectpb.Project{Name: "shop", Version: 1})
	must.NoError(t, applyNoop(t, pair))
	if pair.twin.store.Read().Project("shop") == nil {
		t.Fatal("the twin was not restored")
	}
	return pair
}

func applyNoop(t *testing.T, pair *Pair) error {
	noop := &commandpb.Command{Term: 1, Kind: &commandpb.Command_Noop{Noop: &commandpb.Noop{}}}
	data, err := proto.Marshal(&commandpb.Entry{Commands: []*commandpb.Command{noop}})
	must.NoError(t, err)
	_, err = pair.Apply(&raft.Log{Index: 2, Term: 1, Data: data})
	return err
}

func TestAnotherRowIsReportedWithTheNextEntry(t *testing.T) {
	for want, project := range map[string]*projectpb.Project{
		"where the twin has":             {Name: "shop", Version: 2},
		"has 2 rows, but the twin has 3": {Name: "wiki"},
	} {
		pair := newPair(t)
		write(pair.twin.store, project)
		if err := applyNoop(t, pair); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q in it", err, want)
		}
	}
}

func TestARowThatWasChangedInPlaceIsReportedWithTheNextRestore(t *testing.T) {
	pair := newPair(t)
	pair.original.store.Read().Project("shop").Version = 2
	var err error
	for n := 0; n < restoreInterval && err == nil; n++ {
		err = applyNoop(t, pair)
	}
	if err == nil || !strings.Contains(err.Error(), "another snapshot") {
		t.Errorf("the error is %v", err)
	}
}
