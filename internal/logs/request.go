package logs

import (
	"strconv"
	"strings"
	"time"

	"waypoint/api/logspb"
	"waypoint/internal/amount"
)

// AppendRequest appends a request as a line of text, like
// "GET /cart 200 3.1ms 1.2 KiB 192.0.2.7".
func AppendRequest(b []byte, r *logspb.Request) []byte {
	b = append(append(append(b, r.GetMethod()...), ' '), r.GetPath()...)
	if r.GetStatus() == 0 {
		b = append(b, " canceled "...)
	} else {
		b = append(strconv.AppendUint(append(b, ' '), uint64(r.GetStatus()), 10), ' ')
	}
	b = append(append(b, roundDuration(time.Duration(r.GetDurationNs())).String()...), ' ')
	b = append(append(append(b, amount.Bytes(r.GetBytes())...), ' '), r.GetClient()...)
	if r.GetFailure() != "" {
		b = append(append(append(b, " ("...), strings.ReplaceAll(r.GetFailure(), "_", " ")...), ')')
	}
	return b
}

// roundDuration leaves two or three digits of the duration of a request.
func roundDuration(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d >= 100*unit {
		unit *= 10
	}
	return d.Round(unit)
}
