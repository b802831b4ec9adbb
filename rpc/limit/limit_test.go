package limit_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/api/logspb"
	"waypoint/errs"
	"waypoint/rpc/limit"
	"waypoint/test/must"
)

func text(n int) string { return strings.Repeat("x", n) }

func numbered(n int) map[string]string {
	m := map[string]string{}
	for i := range n {
		m[strings.Repeat("n", i+1)] = ""
	}
	return m
}

func TestFieldsThatAreTooLongAreRefused(t *testing.T) {
	change := func(name, value string) *configpb.SetRequest {
		return &configpb.SetRequest{Changes: []*configpb.Change{{Name: "OK", Value: "x"}, {Name: name, Value: value}}}
	}
	for name, c := range map[string]struct {
		message proto.Message
		want    string // empty: accepted
	}{
		"string":              {&deploymentpb.GetDeploymentRequest{Id: text(257)}, "id has 257 bytes and may have at most 256"},
		"longest string":      {&deploymentpb.GetDeploymentRequest{Id: text(256)}, ""},
		"string of a message": {&deploymentpb.ListBuildsRequest{App: &apppb.Ref{Workspace: text(1000)}}, "app.workspace has 1000 bytes and may have at most 256"},
		"own limit":           {change("PORT", text(65537)), "changes[PORT].value has 65537 bytes and may have at most 65536"},
		"longest value":       {change("PORT", text(65536)), ""},
		"long name":           {change(text(300), ""), "changes[1].name has 300 bytes and may have at most 256"},
		"list":                {&configpb.SetRequest{Changes: make([]*configpb.Change, 513)}, "changes has 513 values and may have at most 512"},
		"list of numbers":     {&jobpb.ListRequest{States: slices.Repeat([]jobpb.State{1}, 300)}, "states has 300 values and may have at most 16"},
		"string of a list":    {&jobpb.Spec{DeploymentIds: []string{"a", text(257)}}, "deployment_ids[1] has 257 bytes and may have at most 256"},
		"map":                 {&jobpb.Target{Labels: numbered(65)}, "labels has 65 values and may have at most 64"},
		"key of a map":        {&jobpb.Target{Labels: map[string]string{text(257): "x"}}, "labels has 257 bytes in a key and may have at most 256"},
		"value of a map":      {&jobpb.Spec{Variables: map[string]string{"image": text(70000)}}, "variables[image] has 70000 bytes and may have at most 65536"},
		"alternative": {&entrypointpb.Up{Kind: &entrypointpb.Up_Hello{Hello: &entrypointpb.Hello{Host: text(1 << 20)}}},
			"hello.host has 1048576 bytes and may have at most 256"},
	} {
		t.Run(name, func(t *testing.T) {
			var checker limit.Checker
			for range 2 { // the second time with what it has learned
				err := checker.Check(c.message, proto.Size(c.message))
				if c.want == "" && err != nil || c.want != "" && (!errs.Is(err, errs.Exhausted) || err.Error() != c.want) {
					t.Errorf("got %v, want %q", err, c.want)
				}
			}
		})
	}
}

func TestMissingLimitsAreFound(t *testing.T) {
	if got := limit.Missing((&jobpb.SubmitRequest{}).ProtoReflect().Descriptor()); len(got) > 0 {
		t.Errorf("without limits: %v", got)
	}
	got := limit.Missing((&descriptorpb.FileDescriptorProto{}).ProtoReflect().Descriptor())
	for _, want := range []string{"name", "dependency", "message_type"} {
		if !slices.Contains(got, protoreflect.FullName("google.protobuf.FileDescriptorProto."+want)) {
			t.Errorf("%s is not in %v", want, got)
		}
	}
}

// The check must cost little beside the decoding, above all for log lines and for what
// passes through exec sessions.
func BenchmarkCheck(b *testing.B) {
	batch := &entrypointpb.LogBatch{}
	for seq := range 200 {
		batch.Lines = append(batch.Lines, &logspb.Line{Seq: uint64(seq), Time: 1 << 60, Source: 1, Data: []byte(text(80))})
	}
	messages := map[string]proto.Message{
		"logs":  &entrypointpb.Up{Kind: &entrypointpb.Up_Logs{Logs: batch}},
		"stdin": &execpb.Input{Kind: &execpb.Input_Stdin{Stdin: make([]byte, 31<<10)}},
		"set":   &configpb.SetRequest{Changes: []*configpb.Change{{Scope: &configpb.Scope{Project: "p"}, Name: "X", Value: text(256)}}},
	}
	for _, name := range slices.Sorted(maps.Keys(messages)) {
		message := messages[name]
		data, err := proto.Marshal(message)
		must.NoError(b, err)
		b.Run(name+"/check", func(b *testing.B) {
			var checker limit.Checker
			for b.Loop() {
				must.NoError(b, checker.Check(message, len(data)))
			}
		})
		b.Run(name+"/decode", func(b *testing.B) {
			for b.Loop() {
				must.NoError(b, proto.Unmarshal(data, message.ProtoReflect().New().Interface()))
			}
		})
	}
}
