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
	b = append(b, r.GetMethod()...)
	b = appendWord(b, r.GetPath())
	if r.GetStatus() == 0 {
		b = appendWord(b, "canceled")
	} else {
		b = strconv.AppendUint(append(b, ' '), uint64(r.GetStatus()), 10)
	}
	b = appendWord(b, roundDuration(time.Duration(r.GetDurationNs())).String())
	b = appendWord(b, amount.Bytes(r.GetBytes()))
	b = appendWord(b, r.GetClient())
	if wait := time.Duration(r.GetCopyWaitNs()); wait > 0 {
		b = appendWord(b, "("+roundDuration(wait).String()+" for copies)")
	}
	if r.GetFailure() != "" {
		b = appendWord(b, "("+strings.ReplaceAll(r.GetFailure(), "_", " ")+")")
	}
	return b
}

func appendWord(b []byte, word string) []byte { return append(append(b, ' '), word...) }

// roundDuration leaves two or three digits of the duration of a request.
func roundDuration(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d >= 100*unit {
		unit *= 10
	}
	return d.Round(unit)
}
