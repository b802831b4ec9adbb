package state

import (
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// historyRow is what builds, artifacts, deployments and releases have in common.
type historyRow interface {
	proto.Message
	GetId() string
	GetApp() *apppb.Ref
	GetCreatedAt() *timestamppb.Timestamp
}

// numbered is a historyRow that has a sequence number within its app and workspace, and may have
// been made by a job's attempt.
type numbered interface {
	historyRow
	GetSequence() uint64
	GetFence() *deploymentpb.Fence
}

// historyTable indexes rows by "app" (app, workspace, sequence),
// "created" and "fence" (the job's attempt that made it).
func historyTable[M numbered](name string) *table[M] {
	return &table[M]{
		name: name,
		id:   func(k key, m M) key { return k.str(m.GetId()) },
		indexes: []index[M]{
			{name: "app", key: func(k key, m M) key { return k.ref(m.GetApp()).num(m.GetSequence()) }},
			{name: "created", key: func(k key, m M) key { return k.time(m.GetCreatedAt()).num(m.GetSequence()) }},
			{
				name: "fence",
				key: func(k key, m M) key {
					if m.GetFence().GetJobId() == "" {
						return nil
					}
					return k.fence(m.GetFence())
				},
			},
		},
	}
}

func (k key) fence(f *deploymentpb.Fence) key {
	return k.str(f.GetJobId()).num(uint64(f.GetAttempt()))
}

func (k key) ref(ref *apppb.Ref) key {
	return k.str(ref.GetProject()).str(ref.GetApp()).str(ref.GetWorkspace())
}

// refPrefix is the key of the leading fields of ref that are set.
func refPrefix(ref *apppb.Ref) key {
	var k key
	for _, part := range []string{ref.GetProject(), ref.GetApp(), ref.GetWorkspace()} {
		if part == "" {
			break
		}
		k = k.str(part)
	}
	return k
}

// matches reports whether each field of ref that is set is the same in app.
func matches(ref, app *apppb.Ref) bool {
	same := func(want, have string) bool { return want == "" || want == have }
	return same(ref.GetProject(), app.GetProject()) && same(ref.GetApp(), app.GetApp()) &&
		same(ref.GetWorkspace(), app.GetWorkspace())
}

// isComplete reports whether ref names one app in one workspace.
func isComplete(ref *apppb.Ref) bool {
	return ref.GetProject() != "" && ref.GetApp() != "" && ref.GetWorkspace() != ""
}

// newest yields the rows that match ref, newest first.
func newest[M historyRow](t *table[M], tx *Tx, ref *apppb.Ref) iter.Seq[M] {
	if isComplete(ref) {
		return t.descend(tx, "app", key{}.ref(ref))
	}
	return func(more func(M) bool) {
		for m := range t.descend(tx, "created", nil) {
			if matches(ref, m.GetApp()) && !more(m) {
				return
			}
		}
	}
}

// first collects at most limit rows that pass keep; limit 0 is no limit.
func first[M proto.Message](rows iter.Seq[M], limit int, keep func(M) bool) []M {
	var list []M
	for row := range rows {
		if !keep(row) {
			continue
		}
		list = append(list, row)
		if limit > 0 && len(list) >= limit {
			break
		}
	}
	return list
}

func all[M proto.Message](M) bool { return true }

// before collects, oldest first, at most limit rows whose time in the index is earlier than t.
// keyOf must be the key function of the index, and its keys must begin with a time.
func before[M proto.Message](
	table *table[M], tx *Tx, index string, t time.Time, keyOf func(key, M) key, limit int,
) []M {
	end := string(key{}.instant(t))
	var list []M
	for row := range table.ascend(tx, index, nil) {
		if len(list) >= limit || string(keyOf(nil, row)) >= end {
			break
		}
		list = append(list, row)
	}
	return list
}
