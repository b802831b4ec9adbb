package rehearsal

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/shorten"
	"waypoint/runner/datacheck"
	"waypoint/runner/probe"
)

// Report is the result of a rehearsal whose deployment has succeeded.
type Report struct {
	// Seconds is how long the apps took to be deployed and to answer, with migrations and without builds or images.
	Seconds float64      `json:"seconds"`
	Paths   []probe.Path `json:"paths"`
	// Gap says for display which requests of visitors were not repeated.
	Gap string `json:"gap,omitempty"`
	// Data says for display which files and rows were compared. It is empty if the job has not compared any.
	Data string `json:"data,omitempty"`
	// NewErrors and StartTime are as in a Trial.
	NewErrors []string      `json:"newErrors,omitempty"`
	StartTime time.Duration `json:"-"`
}

// NewReport compares the answers for a sample's paths before and after a job.
func NewReport(job *jobpb.Job, sample *probe.Sample, before, after []probe.Answer) *Report {
	r := &Report{Seconds: deployTime(job).Seconds(), Paths: sample.Compare(before, after), Gap: sample.Gap()}
	for _, stage := range job.GetStages() {
		if stage.GetName() == datacheck.CompareStage {
			r.Data = stage.GetMessage()
		}
	}
	return r
}

// deployTime returns for how long a job has deployed, released or waited for at least one app. Stages are in the order of
// their beginnings.
func deployTime(job *jobpb.Job) (total time.Duration) {
	var counted time.Time
	for _, stage := range job.GetStages() {
		start, end := stage.GetStartedAt().AsTime(), stage.GetEndedAt().AsTime()
		if slices.Contains([]string{"deploy", "release", CompareStage}, stage.GetName()) && end.After(counted) {
			total += min(end.Sub(start), end.Sub(counted))
			counted = end
		}
	}
	return total
}

// Write prints the report for people. It has texts from apps.
func (r *Report) Write(w io.Writer) error {
	same := 0
	for _, p := range r.Paths {
		switch {
		case p.Before != p.After || p.HasMoved() || p.Placeholder:
			fmt.Fprintf(w, "%s now %s.\n", p.URL, p.Change())
		case p.ProvesNothing():
			fmt.Fprintf(w, "%s answers %s in the fork with both versions: it may need an outside service.\n",
				p.URL, probe.Describe(p.Before))
		default:
			same++
		}
	}
	took := amount.Took(time.Duration(r.Seconds * float64(time.Second)))
	fmt.Fprintf(w, "Deploying takes %s, with migrations. Answering as before: %d of %s.\n",
		took, same, amount.Count(len(r.Paths), "path"))
	if !r.IsProof() {
		fmt.Fprintln(w, "No path has worked in the fork before the update, so the rehearsal has proven nothing about the pages.")
	}
	if r.Gap != "" {
		fmt.Fprintln(w, r.Gap)
	}
	if len(r.NewErrors) > 0 {
		fmt.Fprintf(w, "Only the new versions log these errors:\n  | %s\n", strings.Join(r.NewErrors, "\n  | "))
	}
	if r.Data != "" {
		_, err := fmt.Fprintf(w, "Files and rows: %s.\n", r.Data)
		return err
	}
	_, err := fmt.Fprintln(w, "Only statuses were compared, and they do not show deleted rows or files. "+
		`To look at the data, deploy in a copy from "waypoint workspace fork".`)
	return err
}

// IsProof reports whether a path has worked before the update, so that there was something to compare. Apps without any
// path have only their health checks.
func (r *Report) IsProof() bool {
	return len(r.Paths) == 0 || slices.ContainsFunc(r.Paths, func(p probe.Path) bool { return !p.ProvesNothing() })
}

// Err returns an error of kind Conflict if a status has become worse, or if no path has worked with either version.
func (r *Report) Err() error {
	hasWorked := func(p probe.Path) bool { return !p.ProvesNothing() || probe.IsWorse(p.Before, p.After) }
	worse := slices.IndexFunc(r.Paths, func(p probe.Path) bool { return p.Worse })
	switch {
	case worse >= 0:
		p := r.Paths[worse]
		return errs.New(errs.Conflict, "the rehearsal has failed: %s now %s", p.URL, p.Change())
	case len(r.Paths) > 0 && !slices.ContainsFunc(r.Paths, hasWorked):
		return errs.New(errs.Conflict, "%w, because no path works in the offline fork: "+
			`for a copy that is online, use "waypoint workspace fork"`, ErrProvesNothing)
	}
	return nil
}

// Summary says in a few words what a rehearsal that has passed has compared.
func (r *Report) Summary() string {
	text := "compared " + amount.Count(len(r.Paths), "path")
	if !r.IsProof() {
		text += ", none of which has worked before, and so proven nothing about the pages"
	}
	if len(r.NewErrors) > 0 {
		text += "; only the new versions log " + strconv.Quote(r.NewErrors[0])
	}
	if r.Data != "" {
		text += "; " + r.Data
	}
	return text
}

// The limits of a job's record, in bytes.
const maxURL, maxData = 1000, 4000

// Record returns the report as a job stores it.
func (r *Report) Record() *jobpb.Rehearsal {
	record := &jobpb.Rehearsal{Seconds: r.Seconds, Gap: r.Gap, Data: shorten.Line(r.Data, maxData), NewErrors: r.NewErrors}
	for _, p := range r.Paths {
		record.Paths = append(record.Paths, &jobpb.Rehearsal_Path{
			App: p.App, Url: shorten.Line(p.URL, maxURL), Port: p.Port, Worse: p.Worse,
			Production: int32(p.Production), Before: int32(p.Before), After: int32(p.After),
			EndBefore: shorten.Line(p.EndBefore, maxURL), EndAfter: shorten.Line(p.EndAfter, maxURL),
		})
	}
	return record
}

// FromRecord is the inverse of Record, as far as the report's JSON goes.
func FromRecord(record *jobpb.Rehearsal) *Report {
	r := &Report{Seconds: record.GetSeconds(), Paths: []probe.Path{}, Gap: record.GetGap(), Data: record.GetData()}
	r.NewErrors = record.GetNewErrors()
	for _, p := range record.GetPaths() {
		r.Paths = append(r.Paths, probe.Path{
			App: p.GetApp(), URL: p.GetUrl(), Port: p.GetPort(), Worse: p.GetWorse(),
			Production: int(p.GetProduction()), Before: int(p.GetBefore()), After: int(p.GetAfter()),
			EndBefore: p.GetEndBefore(), EndAfter: p.GetEndAfter(),
		})
	}
	return r
}
