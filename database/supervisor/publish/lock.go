package publish

import (
	"context"
	"errors"
	"time"

	"waypoint/database/supervisor/lockclient"
)

// lockClient calls the lock. The argument "server" of its methods chooses whom to call.
type lockClient struct {
	readAccess func() (lockclient.Access, error)
}

// leaseMessage is a request or an answer about a lease.
type leaseMessage struct {
	ID  int64 `json:"ID,string,omitempty"`
	TTL int64 `json:"TTL,string,omitempty"` // in seconds
}

func (c lockClient) grant(ctx context.Context, server int) (lease int64, err error) {
	var answer leaseMessage
	err = c.call(ctx, server, "lease/grant", leaseMessage{TTL: int64(leaseTTL / time.Second)}, &answer)
	if err == nil && answer.ID == 0 {
		err = errors.New("the answer has no lease")
	}
	return answer.ID, err
}

// keepAlive returns the lease, or zero if it has expired.
func (c lockClient) keepAlive(ctx context.Context, server int, lease int64) (int64, error) {
	var answer struct{ Result leaseMessage }
	err := c.call(ctx, server, "lease/keepalive", leaseMessage{ID: lease}, &answer)
	if err != nil || answer.Result.TTL == 0 {
		return 0, err
	}
	return lease, nil
}

func (c lockClient) put(ctx context.Context, server int, lease int64, key, value string) error {
	request := struct {
		Key   []byte `json:"key"`
		Value []byte `json:"value"`
		Lease int64  `json:"lease,string"`
	}{[]byte(key), []byte(value), lease}
	return c.call(ctx, server, "kv/put", request, &struct{}{})
}

func (c lockClient) revoke(ctx context.Context, server int, lease int64) error {
	return c.call(ctx, server, "lease/revoke", leaseMessage{ID: lease}, &struct{}{})
}

func (c lockClient) call(ctx context.Context, server int, path string, request, answer any) error {
	access, err := c.readAccess()
	if err != nil {
		return err
	}
	return access.Call(ctx, server, path, request, answer)
}
