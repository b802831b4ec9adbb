package protocol_test

import (
	"testing"
	"time"

	"waypoint/protocol"
)

func TestTimeoutsAllowLostPings(t *testing.T) {
	const silentLoss = protocol.ClientKeepalive + protocol.ClientKeepaliveTimeout
	// A server may fail just before a renewal, and the runner needs a moment to attach to another one.
	const leaseLeft = protocol.JobLease - protocol.JobLeaseMargin - protocol.JobRenewal - 2*time.Second
	for _, tt := range []struct {
		rule          string
		less, greater time.Duration
	}{
		{"servers allow the keepalive of clients", protocol.KeepaliveMinInterval, protocol.ClientKeepalive},
		{"servers allow the keepalive of peers", protocol.KeepaliveMinInterval, protocol.PeerKeepalive},
		{"an idle entrypoint sends no keepalive", protocol.EntrypointPing, protocol.ClientKeepalive},
		{"an entrypoint pings often enough", protocol.EntrypointProbe, protocol.EntrypointPing},
		{"two probes may be lost", protocol.ProbeIdle + 2*protocol.ProbeInterval, protocol.ProbeTimeout},
		{"a server misses two pings of an entrypoint", 2 * protocol.EntrypointPing, protocol.StreamIdleTimeout},
		{"a server misses one ping of a runner", 2 * protocol.RunnerPing, protocol.StreamIdleTimeout},
		{"an entrypoint misses two answers", 2 * protocol.EntrypointPing, protocol.NodeIdleTimeout},
		{"an entrypoint moves before its node drops it", protocol.NodeIdleTimeout, protocol.StreamIdleTimeout},
		{"an exit code outlasts a silent loss", silentLoss + protocol.ExecResumeTimeout, protocol.ExecExitTimeout},
		{"a lease outlasts a server that hangs", protocol.HangTimeout, leaseLeft},
		{"a lease outlasts a server that is cut off", protocol.LeaderlessTimeout + time.Second, leaseLeft},
		{"an exec session outlasts a server that hangs", protocol.HangTimeout, protocol.ExecResumeTimeout},
		{"an entrypoint leaves a server that hangs within 10 s", 2 * protocol.EntrypointProbe, 10 * time.Second},
		{"a lease outlasts its margins", 2 * protocol.JobLeaseMargin, protocol.JobLease},
	} {
		if tt.less >= tt.greater {
			t.Errorf("%s: %s is not less than %s", tt.rule, tt.less, tt.greater)
		}
	}
}
