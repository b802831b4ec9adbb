package output

import (
	"bytes"
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/test/must"
)

// TestJSONIsReadByProtojson checks that clients of the API can decode the output.
func TestJSONIsReadByProtojson(t *testing.T) {
	for _, m := range []proto.Message{
		&jobpb.Job{Id: "\"a\\\n\x1b\u009b€", State: jobpb.State_STATE_RUNNING, CreatedAt: timestamppb.New(now),
			Spec: &jobpb.Spec{Variables: map[string]string{"b": "2", "a": "1"}, DeploymentIds: []string{"x", "y"}}, Stages: []*jobpb.Stage{{Name: "build"}, {}}},
		&jobpb.Job{State: 99},
		&deploymentpb.Instance{App: &apppb.Ref{}, DeploymentSequence: 1<<63 + 1, RestartWanted: []byte{0, 255}},
	} {
		var b bytes.Buffer
		must.NoError(t, Message(&b, m))
		got := m.ProtoReflect().New().Interface()
		if err := protojson.Unmarshal(b.Bytes(), got); err != nil || !proto.Equal(got, m) {
			t.Errorf("%v: got %v, want %v\n%s", err, got, m, b.String())
		}
		if bytes.ContainsFunc(b.Bytes(), func(r rune) bool { return r != '\n' && unsafeRune(r) }) {
			t.Errorf("unsafe characters in %q", b.String())
		}
	}
}

func TestJSONNumbersAndTextNeedNoDecoding(t *testing.T) {
	var b bytes.Buffer
	must.NoError(t, MessageLine(&b, &jobpb.WatchResponse{Output: []byte("ok\n"), OutputOffset: 1 << 53, Attempt: 1}))
	if want := `{"output":"ok\n","outputOffset":9007199254740992,"attempt":1,"heartbeat":false}` + "\n"; b.String() != want {
		t.Errorf("got %s want %s", b.String(), want)
	}
	b.Reset()
	if err := MessageLine(&b, &jobpb.WatchResponse{OutputOffset: 1<<53 + 1}); err != nil || !bytes.Contains(b.Bytes(), []byte(`"outputOffset":"9007199254740993"`)) {
		t.Errorf("%v: %s", err, b.String())
	}
}

func TestJSONOfValuesIsSafeForTerminals(t *testing.T) {
	const text = "<a> \u009b \x1b €"
	var b bytes.Buffer
	must.NoError(t, Value(&b, map[string]any{"text": text, "job": JSON{&jobpb.Stage{Name: "<b>"}}}))
	var got struct {
		Text string
		Job  struct{ Name string }
	}
	if err := json.Unmarshal(b.Bytes(), &got); err != nil || got.Text != text || got.Job.Name != "<b>" {
		t.Errorf("%v: %+v", err, got)
	}
	if bytes.ContainsFunc(b.Bytes(), func(r rune) bool { return r != '\n' && unsafeRune(r) }) || !bytes.Contains(b.Bytes(), []byte("<a>")) {
		t.Errorf("%q", b.String())
	}
}
