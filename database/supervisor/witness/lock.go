package witness

import (
	"context"
	"encoding/json"
	"net/url"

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

func (l *lock) read(ctx context.Context) (view, error) {
	var answer struct{ Kvs []keyValue }
	all := object{"key": []byte{0}, "range_end": []byte{0}}
	err := l.call(ctx, "kv/range", all, &answer)
	return l.viewOf(answer.Kvs), err
}

func (l *lock) viewOf(list []keyValue) view {
	keys := map[string]keyValue{}
	for _, kv := range list {
		keys[string(kv.Key)] = kv
	}
	leader := keys[l.prefix+"leader"]
	return view{
		holdsLock: string(leader.Value) == l.member,
		valid:     permit{Leader: leader.Revision, Withdrawn: keys[withdrawnKey].Revision},
		replica:   l.strictReplica(keys),
	}
}

// strictReplica returns the replica without which this member confirms no write, if Patroni's keys name one.
func (l *lock) strictReplica(keys map[string]keyValue) peer {
	var config struct {
		Strict bool `json:"synchronous_mode_strict"`
	}
	var sync struct {
		Leader  string `json:"leader"`
		Standby string `json:"sync_standby"`
	}
	var standby struct {
		URL string `json:"api_url"`
	}
	// A key that is missing or unreadable leaves its fields empty.
	_ = json.Unmarshal(keys[l.prefix+"config"].Value, &config)
	_ = json.Unmarshal(keys[l.prefix+"sync"].Value, &sync)
	_ = json.Unmarshal(keys[l.prefix+"members/"+sync.Standby].Value, &standby)
	api, err := url.Parse(standby.URL)
	if err != nil || api.Hostname() == "" || !config.Strict || sync.Leader != l.member {
		return peer{}
	}
	return peer{name: sync.Standby, host: api.Hostname()}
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
