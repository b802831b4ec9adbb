package witness

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"waypoint/database/supervisor/lockclient"
)

// withdrawnKey is written to withdraw a permit. Only its revision matters. It is outside of Patroni's prefix.
const withdrawnKey = "withdrawn"

// lock reads and changes the keys of the database. A change compares revisions, so it may arrive twice or late.
type lock struct {
	prefix  string
	member  string
	initial lockclient.Access
}

type object = map[string]any

type keyValue struct {
	Key      []byte `json:"key"`
	Value    []byte `json:"value"`
	Revision int64  `json:"mod_revision,string"`
}

// reading is the result of a linearizable read of the lock.
type reading struct {
	view            // without a replica
	replicas []peer // those without which this member confirms no write
}

// about returns what concerns one witness. Its replica is zero if that member is no longer synchronous.
func (r reading) about(name string) view {
	v := r.view
	if at := slices.IndexFunc(r.replicas, func(p peer) bool { return p.name == name }); at >= 0 {
		v.replica = r.replicas[at]
	}
	return v
}

func (l *lock) read(ctx context.Context) (reading, error) {
	var answer struct{ Kvs []keyValue }
	all := object{"key": []byte{0}, "range_end": []byte{0}}
	err := l.call(ctx, "kv/range", all, &answer)
	return l.readingOf(answer.Kvs), err
}

func (l *lock) readingOf(list []keyValue) reading {
	keys := map[string]keyValue{}
	for _, kv := range list {
		keys[string(kv.Key)] = kv
	}
	leader := keys[l.prefix+"leader"]
	common := view{
		holdsLock: string(leader.Value) == l.member,
		valid:     permit{Leader: leader.Revision, Withdrawn: keys[withdrawnKey].Revision},
	}
	return reading{view: common, replicas: l.strictReplicas(keys)}
}

// strictReplicas returns the replicas without which this member confirms no write, as far as Patroni's keys name them.
func (l *lock) strictReplicas(keys map[string]keyValue) (replicas []peer) {
	var config struct {
		Strict bool `json:"synchronous_mode_strict"`
	}
	var sync struct {
		Leader   string `json:"leader"`
		Standbys string `json:"sync_standby"`
	}
	// A key that is missing or unreadable leaves its fields empty.
	_ = json.Unmarshal(keys[l.prefix+"config"].Value, &config)
	_ = json.Unmarshal(keys[l.prefix+"sync"].Value, &sync)
	if !config.Strict || sync.Leader != l.member {
		return nil
	}

	for name := range strings.SplitSeq(sync.Standbys, ",") {
		var standby struct {
			URL string `json:"api_url"`
		}
		_ = json.Unmarshal(keys[l.prefix+"members/"+name].Value, &standby)
		if api, err := url.Parse(standby.URL); err == nil && api.Hostname() != "" {
			replicas = append(replicas, peer{name: name, host: api.Hostname()})
		}
	}
	return replicas
}

func (l *lock) withdraw(ctx context.Context, p permit) error {
	put := object{"request_put": object{"key": []byte(withdrawnKey), "value": []byte(l.member)}}
	return l.call(ctx, "kv/txn", ifRevision(withdrawnKey, p.Withdrawn, put), &struct{}{})
}

// release deletes the leader key if the permit is still valid. The primary's lease stays: Patroni 3.0 would overwrite
// its successor's key if it found the lease gone in the middle of a round.
func (l *lock) release(ctx context.Context, p permit) (released bool, err error) {
	leader := l.prefix + "leader"
	remove := ifRevision(leader, p.Leader, object{"request_delete_range": object{"key": []byte(leader)}})
	var answer struct {
		Responses []struct {
			Txn struct{ Succeeded bool } `json:"response_txn"`
		}
	}
	err = l.call(ctx, "kv/txn", ifRevision(withdrawnKey, p.Withdrawn, object{"request_txn": remove}), &answer)
	return len(answer.Responses) == 1 && answer.Responses[0].Txn.Succeeded, err
}

func ifRevision(key string, revision int64, operation object) object {
	return object{
		"compare": []object{{"key": []byte(key), "target": "MOD", "mod_revision": revision}},
		"success": []object{operation},
	}
}

func (l *lock) call(ctx context.Context, path string, request, answer any) error {
	access, err := lockclient.ReadAccess()
	if err != nil || len(access.Addrs) == 0 {
		access = l.initial // during an upgrade, the files may come from a server of release 0.2 again
	}
	return access.CallAny(ctx, path, request, answer)
}
