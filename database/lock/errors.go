package lock

import (
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
)

// refusal is an error that trying again does not mend.
type refusal struct {
	code codes.Code
	text string
}

func (r *refusal) Error() string { return r.text }

// Patroni recognizes these errors by their texts, which are those of etcd.
var (
	errNoToken      error = &refusal{codes.InvalidArgument, "etcdserver: user name is empty"}
	errBadToken     error = &refusal{codes.Unauthenticated, "etcdserver: invalid auth token"}
	errBadPassword  error = invalid("etcdserver: authentication failed, invalid user ID or password")
	errNoLease      error = &refusal{codes.NotFound, "etcdserver: requested lease not found"}
	errNoKey        error = &refusal{codes.InvalidArgument, "etcdserver: key is not provided"}
	errLargeRequest error = &refusal{codes.InvalidArgument, "etcdserver: request is too large"}
	errLargeTTL     error = &refusal{codes.OutOfRange, "etcdserver: too large lease TTL"}
)

// errBarred is an error that Patroni does not know, so it stops being the primary.
var errBarred error = &refusal{codes.FailedPrecondition, "the member's machine is impaired, so it may not be the primary"}

func invalid(format string, args ...any) error {
	return &refusal{codes.InvalidArgument, fmt.Sprintf(format, args...)}
}

// writeError answers in the form of etcd. Every error that is no refusal gets the code Unavailable.
func writeError(w http.ResponseWriter, err error) {
	code := codes.Unavailable
	status := http.StatusServiceUnavailable
	if r, ok := errors.AsType[*refusal](err); ok {
		code = r.code
		status = httpStatus(r.code)
	}
	writeJSON(w, status, map[string]any{"error": err.Error(), "message": err.Error(), "code": uint32(code)})
}

func httpStatus(code codes.Code) int {
	switch code {
	case codes.Unauthenticated:
		return http.StatusUnauthorized
	case codes.NotFound:
		return http.StatusNotFound
	case codes.ResourceExhausted:
		return http.StatusTooManyRequests
	}
	return http.StatusBadRequest
}
