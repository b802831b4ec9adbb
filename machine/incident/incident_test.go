package incident

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/machinepb"
)

func TestTheLogCountsRepetitionsAndFitsAReport(t *testing.T) {
	log := NewLog(hclog.NewNullLogger())
	now := time.Now()
	for i := range 50 {
		log.Record(now, &machinepb.Incident{Container: strconv.Itoa(i) + strings.Repeat("x", 300)})
		log.Record(now.Add(time.Minute), &machinepb.Incident{Build: true})
	}
	if all := log.Recent(now); len(all) != MaxReported || len(all[0].GetContainer()) != maxName {
		t.Errorf("the log has %v", all)
	}
	if left := log.Recent(now.Add(retention + time.Second)); len(left) != 1 || left[0].GetCount() != 50 {
		t.Errorf("after an hour, the log has %v", left)
	}
}
