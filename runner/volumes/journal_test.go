package volumes

import (
	"context"
	"io"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/jobpb"
	"waypoint/api/journalpb"
	"waypoint/errs"
)

// searchingServer answers the search for a point.
type searchingServer struct {
	grpc.ClientConnInterface
	point *journalpb.Point
	err   error
}

func (s searchingServer) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*journalpb.Found).Point = s.point
	return s.err
}

func TestARestoreTakesNoOlderFilesThanItsPlanHasNamed(t *testing.T) {
	at := func(second int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: second} }
	finds := func(second int64) searchingServer {
		return searchingServer{point: &journalpb.Point{TakenAt: at(second)}}
	}
	away := searchingServer{err: errs.New(errs.Conflict, "the bucket is away")}
	chosenPoint := &jobpb.Spec{BackupAt: at(30), JournalUntil: at(30)}
	lastPoint := &jobpb.Spec{BackupAt: at(10), JournalUntil: at(30)}
	for name, test := range map[string]struct {
		spec             *jobpb.Spec
		server           searchingServer
		onlyReads, fails bool
		want             int64 // the time of the point, or 0 for none
	}{
		"the chosen point":                 {spec: chosenPoint, server: finds(30), want: 30},
		"a point before the chosen one":    {spec: chosenPoint, server: finds(20), fails: true},
		"nothing for the chosen point":     {spec: chosenPoint, fails: true},
		"the last point":                   {spec: lastPoint, server: finds(20), want: 20},
		"a point before the backup":        {spec: lastPoint, server: finds(5)},
		"no write since the backup":        {spec: lastPoint},
		"the last point without a journal": {spec: lastPoint, server: away, fails: true},
		"a backup without a journal":       {spec: &jobpb.Spec{BackupAt: at(10)}, server: away},
		"a download without a journal":     {spec: chosenPoint, server: away, onlyReads: true},
	} {
		j := journal{&Job{Conn: test.server, Spec: test.spec, Output: io.Discard, restores: !test.onlyReads}}
		got, err := j.withPoint(t.Context(), Source{TriesJournal: true})
		if (err != nil) != test.fails || got.Point.GetTakenAt().GetSeconds() != test.want {
			t.Errorf("%s: the point is %v, and the error %v", name, got.Point, err)
		}
	}
}
