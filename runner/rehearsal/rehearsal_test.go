package rehearsal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/jobpb"
	"waypoint/runner/probe"
)

// reportOf is about one path with its statuses in production, and in the fork before and after the job.
func reportOf(production, before, after int) *Report {
	sample := &probe.Sample{Paths: []probe.Path{{Production: production}}, Requests: 1}
	return NewReport(nil, sample, []probe.Answer{{Status: before}}, []probe.Answer{{Status: after}})
}

func TestReportSaysWhatStatusesDoNotShow(t *testing.T) {
	var text strings.Builder
	err := reportOf(200, 200, 200).Write(&text)
	if err != nil || !strings.Contains(text.String(), "1 of 1 path.\nOnly statuses were compared, and they do not show deleted rows") {
		t.Errorf("got %q, %v", &text, err)
	}
}

func TestWorseStatusFailsTheRehearsal(t *testing.T) {
	for statuses, want := range map[[3]int]string{
		{200, 200, 204}: "<nil>",
		{200, 500, 200}: "<nil>",
		{0, 404, 404}:   "<nil>",
		{200, 200, 302}: "now answers 302",
		{0, 404, 0}:     "now answers nothing",
		{304, 302, 302}: "proves nothing",
		{0, 500, 500}:   "proves nothing",
	} {
		err := reportOf(statuses[0], statuses[1], statuses[2]).Err()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: got %v, want %s", statuses, err, want)
		}
	}
}

func TestDeployTimeCountsNeitherBuildsNorOverlaps(t *testing.T) {
	stage := func(name string, from, to int64) *jobpb.Stage {
		return &jobpb.Stage{Name: name, StartedAt: &timestamppb.Timestamp{Seconds: from}, EndedAt: &timestamppb.Timestamp{Seconds: to}}
	}
	job := &jobpb.Job{Stages: []*jobpb.Stage{
		stage("deploy", 10, 30), stage("deploy", 11, 20), stage("release", 20, 50), stage("build", 50, 90), stage("deploy", 90, 92),
	}}
	if got := deployTime(job); got != 42*time.Second {
		t.Errorf("got %s", got)
	}
}

func TestARehearsalWithoutAWorkingPathSaysThatItProvesNothing(t *testing.T) {
	var text strings.Builder
	r := reportOf(200, 503, 200)
	err := r.Write(&text)
	if err != nil || r.IsProof() || !strings.Contains(text.String(), "proven nothing") || !strings.Contains(r.Summary(), "proven nothing") {
		t.Errorf("got %q and %q, %v", &text, r.Summary(), err)
	}
}

func TestOnlyErrorsThatAreNewAreQuoted(t *testing.T) {
	const before = "12:00:01 ERROR cannot reach mail at 10.0.0.5:25\nv0.22.21 is ready\n"
	const after = "12:03:44 \x1b[31mERROR\x1b[0m cannot reach mail at 10.0.1.9:25\n" +
		"GET /errors/a.png 200\nmigrated: error=0\nloaded error-pages.js\n" +
		"12:03:45 Failed to execute hook:\n - ReferenceError: onCreate is not defined\n" +
		"12:03:46 Failed to execute hook:\n - ReferenceError: onCreate is not defined\n"
	if got := NewErrors(before, after); len(got) != 1 || got[0] != "12:03:45 Failed to execute hook: - ReferenceError: onCreate is not defined" {
		t.Errorf("got %q", got)
	}
}
