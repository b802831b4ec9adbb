package state

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/internal/ids"
	"waypoint/test/must"
)

// history returns a state with so many objects: of ten, four variables, two builds, two deployments, an instance
// and a job that have ended.
func history(count int) *Store {
	s := New()
	e := s.Begin()
	for i := 0; i < count; i += 10 {
		w := e.Command()
		at := time.Unix(1_700_000_000+int64(i), int64(i))
		born, ended := timestamppb.New(at), timestamppb.New(at.Add(time.Minute))
		ref := &apppb.Ref{Project: fmt.Sprintf("project-%d", i%1000), App: "web", Workspace: "default"}
		for n := range 4 {
			Put(w, &configpb.Variable{
				Scope: &configpb.Scope{Project: ref.Project, App: ref.App}, Name: fmt.Sprintf("VARIABLE_%d", i+n),
				Sealed: bytes.Repeat([]byte{byte(i + n)}, 100), Version: 1, UpdatedAt: born,
			})
		}
		id := func(n int) string { return ids.Derive(ids.At(at), n) }
		fence := &deploymentpb.Fence{JobId: id(0), Attempt: 1}
		for n := range 2 {
			Put(w, &deploymentpb.Build{
				Id: id(n + 1), App: ref, Fence: fence, Plugin: "noop", Status: deploymentpb.Status_STATUS_SUCCEEDED,
				CreatedAt: born, EndedAt: ended, Sequence: uint64(i + n),
			})
			Put(w, &deploymentpb.Deployment{
				Id: id(n + 1), App: ref, Fence: fence, Plugin: "noop", Status: deploymentpb.Status_STATUS_DESTROYED,
				CreatedAt: born, EndedAt: ended, DestroyedAt: ended, Sequence: uint64(i + n),
			})
		}
		Put(w, &deploymentpb.Instance{
			Id: id(3), DeploymentId: id(1), App: ref, NodeId: "gone", NodeBoot: "gone", Generation: 1, Host: "host",
			State: deploymentpb.InstanceState_INSTANCE_STATE_EXITED, StartedAt: born, AttachedAt: born, ChangedAt: ended,
		})
		Put(w, &jobpb.Job{
			Id: id(0), State: jobpb.State_STATE_SUCCEEDED, Attempt: 1, CreatedAt: born, AssignedAt: born, EndedAt: ended,
			Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: ref.Project, App: ref.App, Workspace: ref.Workspace},
		})
		w.Commit()
	}
	e.Commit(1, time.Unix(1_800_000_000, 0))
	return s
}

// live returns the bytes of all objects that are in use.
func live() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkRestore also reports how much memory each object takes afterwards.
func BenchmarkRestore(b *testing.B) {
	const count = 100_000
	var snapshot bytes.Buffer
	if _, err := history(count).Snapshot().WriteTo(&snapshot); err != nil {
		b.Fatal(err)
	}
	before := live()
	b.ReportAllocs()
	for b.Loop() {
		s := New()
		must.NoError(b, s.Restore(bytes.NewReader(snapshot.Bytes())))
		b.StopTimer()
		b.ReportMetric(float64(live()-before)/count, "B/object")
		runtime.KeepAlive(s)
		b.StartTimer()
	}
}
