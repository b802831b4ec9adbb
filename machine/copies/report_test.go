package copies

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"testing"
	"time"

	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/internal/link"
	"waypoint/test/must"
)

func TestAReportSaysPlainlyThatAMachineCannotBeReached(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer silent.Close()
	pool := link.NewPool(func() *tls.Certificate { return nil })
	defer pool.Close()
	client, err := pool.Client(link.Target{Addr: silent.Addr().String(), Key: []byte("key")})
	must.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, unanswered := client.Rounds(ctx, &linkpb.Ref{})
	refusal := errs.ToStatus(errs.New(errs.Unavailable, "the store is not open"))

	for err, want := range map[error]string{
		errs.FromStatus(unanswered):                      "no connection between the machines",
		fmt.Errorf("receive: %w", unanswered):            "no connection between the machines",
		errs.FromStatus(refusal):                         "the store is not open",
		fmt.Errorf("sync: %w", context.DeadlineExceeded): "sync: context deadline exceeded",
	} {
		if got := describe(err); got != want {
			t.Errorf("%q is reported as %q, want %q", err, got, want)
		}
	}
}
