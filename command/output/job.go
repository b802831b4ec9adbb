package output

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"waypoint/api/jobpb"
	"waypoint/internal/amount"
)

// Job shows a running job: its output line by line, on a terminal also a spinner
// with the current stage, and a summary of the stages once the job has ended.
// (Output arrives before the states of the stages, so stage lines in between
// would be in the wrong place; the output has its own headings.) It is not safe for
// concurrent use.
type Job struct {
	w     io.Writer
	style Style
	live  bool
	now   func() time.Time

	job     *jobpb.Job // the last update
	waiting string     // why the job is queued, as last printed
	partial []byte     // output after the last newline
	shown   bool       // the spinner is on the screen
	frame   int        // the current frame of the spinner's animation
}

// heading is the prefix of the line that a runner prints before the output of each
// stage.
const heading = "==> "

// maxPartial is the longest output line, in bytes; longer ones are split.
const maxPartial = 64 << 10

// NewJob returns a Job that writes to w. live means that w is a terminal.
func NewJob(w io.Writer, style Style, live bool, now func() time.Time) *Job {
	return &Job{w: w, style: style, live: live, now: now}
}

// Update shows what has changed in the job since the last update.
func (j *Job) Update(job *jobpb.Job) {
	j.clear()
	defer j.draw()
	if job.GetAttempt() > 1 && job.GetAttempt() != j.job.GetAttempt() {
		j.flush()
		text := fmt.Sprintf("starting attempt %d", job.GetAttempt())
		if job.GetUnstartedAttempts() == job.GetAttempt()-1 {
			text = "the runner did not respond; " + text
		}
		j.line(j.style.Warn(text))
	}
	j.job = job
	waiting := job.GetWaiting()
	if waiting != j.waiting && job.GetState() == jobpb.State_STATE_QUEUED {
		j.waiting = waiting
		if waiting != "" {
			j.line(Escape(waiting))
		}
	}
}

// Output shows output of the job, line by line and indented.
func (j *Job) Output(data []byte) {
	if len(data) == 0 {
		return
	}
	j.clear()
	defer j.draw()
	j.partial = append(j.partial, data...)
	for {
		end := bytes.IndexByte(j.partial, '\n')
		if end < 0 {
			break
		}
		j.outputLine(j.partial[:end])
		j.partial = j.partial[end+1:]
	}
	if len(j.partial) > maxPartial {
		j.flush()
	}
}

// Notice shows a message for the user.
func (j *Job) Notice(text string) {
	j.clear()
	defer j.draw()
	j.line(j.style.Warn(Escape(text)))
}

// Tick advances the spinner.
func (j *Job) Tick() {
	if !j.live {
		return
	}
	j.frame++
	j.clear()
	j.draw()
}

// Close removes the spinner, writes the remaining output and, if the job has
// ended, a summary of its stages.
func (j *Job) Close() {
	j.clear()
	j.flush()
	j.live = false
	if j.job.GetEndedAt() == nil {
		return
	}
	width := 0
	for _, stage := range j.job.GetStages() {
		width = max(width, len(StageTitle(stage)))
	}
	if width > 0 {
		j.line("")
	}
	for _, stage := range j.job.GetStages() {
		j.stage(stage, width)
	}
}

// stage writes the summary of a stage.
func (j *Job) stage(stage *jobpb.Stage, width int) {
	title := fmt.Sprintf("%-*s", width, StageTitle(stage))
	took := ""
	if stage.GetStartedAt() != nil && stage.GetEndedAt() != nil {
		took = amount.Took(stage.GetEndedAt().AsTime().Sub(stage.GetStartedAt().AsTime()))
	}
	switch stage.GetState() {
	case jobpb.StageState_STAGE_STATE_SUCCEEDED:
		title = j.style.Good("+ " + title)
	case jobpb.StageState_STAGE_STATE_SKIPPED:
		title = j.style.Dim("- " + title)
		took = "skipped"
	default:
		title = j.style.Bad("! " + title)
	}
	message := oneLine(stage.GetMessage())
	if stage.GetState() == jobpb.StageState_STAGE_STATE_FAILED {
		message = "-" // The command prints this message later, as the error of the job.
	}
	text := fmt.Sprintf("%s  %7s  %s", title, took, message)
	j.line(strings.TrimRight(strings.TrimSuffix(text, "-"), " "))
}

// StageTitle returns the title of a stage: "build hello".
func StageTitle(stage *jobpb.Stage) string {
	return Escape(strings.TrimSpace(stage.GetName() + " " + stage.GetApp()))
}

func (j *Job) outputLine(data []byte) {
	data = bytes.TrimRight(data, "\r")
	// A program that overwrites its line, like a progress bar, only needs its last state.
	if i := bytes.LastIndexByte(data, '\r'); i >= 0 {
		data = data[i+1:]
	}
	text := string(appendEscaped(nil, data, false))
	if strings.HasPrefix(text, heading) {
		j.line(j.style.Bold(strings.TrimRight(text, " ")))
		return
	}
	j.line("    " + text)
}

func (j *Job) flush() {
	if len(j.partial) > 0 {
		j.outputLine(j.partial)
	}
	j.partial = nil
}

func (j *Job) line(text string) { fmt.Fprintln(j.w, text) }

func (j *Job) clear() {
	if j.shown {
		io.WriteString(j.w, "\r\x1b[K")
		j.shown = false
	}
}

// draw shows the spinner while the job is queued or running.
func (j *Job) draw() {
	if !j.live {
		return
	}
	text := ""
	stage := j.running()
	switch {
	case stage != nil:
		text = StageTitle(stage)
		if started := stage.GetStartedAt(); started != nil {
			text += " " + coarse(max(0, j.now().Sub(started.AsTime())))
		}
	case j.job.GetState() == jobpb.State_STATE_QUEUED:
		text = "queued"
	case j.job.GetState() == jobpb.State_STATE_RUNNING:
		text = "running"
	default:
		return
	}
	frames := []rune("⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏")
	fmt.Fprintf(j.w, "%c %s", frames[j.frame%len(frames)], j.style.Dim(text))
	j.shown = true
}

// running returns the last running stage, or nil.
func (j *Job) running() *jobpb.Stage {
	var found *jobpb.Stage
	for _, stage := range j.job.GetStages() {
		if stage.GetState() == jobpb.StageState_STAGE_STATE_RUNNING {
			found = stage
		}
	}
	return found
}
