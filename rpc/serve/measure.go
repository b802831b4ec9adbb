package serve

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// newCallDurations returns the metric of all calls. Its labels have few values: the methods
// of this build and the codes of gRPC.
func newCallDurations() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "waypoint_rpc_duration_seconds",
		Help:    "Duration of the gRPC calls that this node has answered; a stream counts when it ends.",
		Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .5, 1, 5},
	}, []string{"method", "code"})
}

// measuredUnary is unary, with the call's duration observed.
func (c *chain) measuredUnary(
	ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	begun := time.Now()
	answer, err := c.unary(ctx, request, info, handler)
	c.observe(info.FullMethod, err, begun)
	return answer, err
}

// measuredStream is stream, with the call's duration observed.
func (c *chain) measuredStream(
	srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) error {
	begun := time.Now()
	err := c.stream(srv, ss, info, handler)
	c.observe(info.FullMethod, err, begun)
	return err
}

func (c *chain) observe(method string, err error, begun time.Time) {
	if c.policies.Lookup(method) == nil {
		method = "unknown" // Callers could make up any number of names.
	}
	histogram := c.durations.WithLabelValues(strings.TrimPrefix(method, "/"), status.Code(err).String())
	histogram.Observe(time.Since(begun).Seconds())
}
