package call_test

import (
	"testing"

	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/call"
)

func TestIDsDependOnTheRequestOnly(t *testing.T) {
	one := call.With(t.Context(), &call.Info{RequestID: ids.New()})
	two := call.With(t.Context(), &call.Info{RequestID: ids.New()})
	first, again := call.ID(one, 0), call.ID(one, 0)
	if first != again || first == call.ID(one, 1) || call.ID(one, 0) == call.ID(two, 0) {
		t.Error("ids are not a function of request and number")
	}
	if born, err := call.Birth(one); err != nil || born.IsZero() {
		t.Errorf("birth %v %v", born, err)
	}
	if _, err := call.Birth(t.Context()); !errs.Is(err, errs.Invalid) {
		t.Errorf("birth of no request: %v", err)
	}
}

func TestContextWithoutACallIsAnonymous(t *testing.T) {
	if info := call.From(t.Context()); info.Caller != policypb.Caller_CALLER_ANONYMOUS || info.TokenID != "" {
		t.Errorf("info %v %v", info.Caller, info.TokenID)
	}
}
