package state

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"waypoint/api/configpb"
	"waypoint/test/must"
)

func TestConfigurationSharesWhatIsTheSame(t *testing.T) {
	s := sample(t)
	saved := encode(t, s)
	e := s.Begin()
	scope := &configpb.Scope{Project: "shop"}
	large := &configpb.Variable{Scope: scope, Name: "K", Sealed: []byte(strings.Repeat("x", 4<<10))}
	Put(e.Command(), large)
	e.Commit(8, time.Unix(1_700_000_002, 0))
	now := s.Read()

	then, err := now.Configuration(bytes.NewReader(saved), math.MaxInt64)
	must.NoError(t, err)
	if then.Project("shop") != now.Project("shop") || string(then.Variable(scope, "K").GetSealed()) != "x" || then.Meta().Index != 7 {
		t.Errorf("project %p, not %p; variable %v, entry %d", then.Project("shop"), now.Project("shop"), then.Variable(scope, "K"), then.Meta().Index)
	}
	if len(then.Jobs(JobFilter{})) > 0 {
		t.Error("it has jobs, which are not restored")
	}
	for room, fits := range map[int64]bool{8 << 10: true, 4 << 10: false} { // the row, and that of Meta
		if _, err := then.Configuration(bytes.NewReader(encode(t, s)), room); errors.Is(err, ErrRoom) == fits || fits && err != nil {
			t.Errorf("in %d bytes: %v", room, err)
		}
	}
	saved[len(saved)-1]++
	if _, err := now.Configuration(bytes.NewReader(saved), math.MaxInt64); !errors.Is(err, ErrSnapshot) {
		t.Errorf("damaged: %v", err)
	}
}
