package command

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/configpb"
)

func TestConfigSetMarksAPresentValueForPreviews(t *testing.T) {
	w := newTestEnv(t)
	file := &configpb.File{Path: "/etc/key"}
	w.Cluster.Answer(configGet, &configpb.GetResponse{Variables: []*configpb.Variable{{Name: "KEY", Value: "v", Version: 3, File: file}}})
	w.Cluster.Answer(configSet, &configpb.SetResponse{Variables: []*configpb.Variable{{Name: "KEY", Version: 4, Previews: true}}})
	w.Prints("Set KEY for all projects and previews (version 4).\n", "config", "set", "-global", "-previews", "KEY")
	want := &configpb.Change{Scope: &configpb.Scope{}, Name: "KEY", Value: "v", File: file, IfVersion: proto.Uint64(3), Previews: true}
	if got := w.Cluster.Request(configSet).(*configpb.SetRequest).GetChanges()[0]; !proto.Equal(got, want) {
		t.Errorf("it asks for %v, want %v", got, want)
	}
}

func TestConfigSetGivesPreviewsAValueOfTheirOwn(t *testing.T) {
	w := newTestEnv(t)
	scope := &configpb.Scope{Workspace: configpb.AllPreviews}
	w.Cluster.Answer(configSet, &configpb.SetResponse{Variables: []*configpb.Variable{{Name: "KEY", Scope: scope, Version: 1}}})
	w.Prints("Set KEY for all projects in previews (version 1).\n", "config", "set", "-global", "-only-previews", "KEY=test")
	if got := w.Cluster.Request(configSet).(*configpb.SetRequest).GetChanges()[0]; !proto.Equal(got.GetScope(), scope) {
		t.Errorf("it asks for %v", got)
	}
}
