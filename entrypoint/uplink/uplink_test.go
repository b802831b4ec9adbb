package uplink

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/api/logspb"
	"waypoint/test/must"
)

// variables remembers what exec sessions would get.
type variables []*entrypointpb.EnvVar

func (v *variables) Open(context.Context, string) {}

func (v *variables) SetVariables(vars []*entrypointpb.EnvVar) { *v = vars }

func TestOlderConfigurationIsDropped(t *testing.T) {
	var sessions variables
	u := &Uplink{Configs: make(chan *entrypointpb.Config, 1), sessions: &sessions}
	for _, step := range []struct {
		epoch             string
		index, generation uint64
		accepted          bool
	}{
		{"01A", 5, 1, true},
		{"01A", 4, 2, false}, // a new home node that lags behind
		{"01A", 6, 2, true},
		{"01A", 5, 1, false}, // late, from the previous one
		{"01A", 7, 1, true},
		{"01B", 1, 2, true}, // a backup was restored
		{"01A", 9, 1, false},
	} {
		config := &entrypointpb.Config{
			Epoch: step.epoch, Index: step.index,
			Variables: []*entrypointpb.EnvVar{{Name: "I", Value: fmt.Sprint(step.index)}},
		}
		u.handleConfig(config, step.generation)
		select {
		case got := <-u.Configs:
			if got != config || !step.accepted {
				t.Errorf("%+v was accepted", step)
			}
		default:
			if step.accepted {
				t.Errorf("%+v was dropped", step)
			}
		}
		if sessions[0].GetValue() == fmt.Sprint(step.index) != step.accepted {
			t.Errorf("%+v: exec sessions get %v", step, sessions)
		}
	}
}

func TestPanicInTheLogDoesNotLoseOutput(t *testing.T) {
	from, to, err := os.Pipe()
	must.NoError(t, err)
	defer from.Close()
	o, err := OpenOutputs(&LogBuffer{}, to, to, 0) // without a ring, which panics
	must.NoError(t, err)
	_, err = o.Stdout.WriteString("one\ntwo\n")
	must.NoError(t, err)
	const timeout = 20 * time.Second
	o.Finish(timeout, timeout, nil, nil)
	must.NoError(t, to.Close())
	if got, err := io.ReadAll(from); err != nil || string(got) != "one\ntwo\n" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestFullBatch(t *testing.T) {
	line := func(n int) *logspb.Line { return &logspb.Line{Data: make([]byte, n)} }
	for want, batch := range map[bool][]*logspb.Line{
		false: {line(100), line(200)},
		true:  {line(6 << 10), line(6 << 10), line(6 << 10)}, // the next one did not fit
	} {
		if got := full(batch); got != want {
			t.Errorf("full is %v for %d lines", got, len(batch))
		}
	}
	if !full(make([]*logspb.Line, batchLines)) {
		t.Error("a batch with the maximum of lines is not full")
	}
}

func TestLineSplitter(t *testing.T) {
	log := NewLogBuffer(1 << 20)
	s := &lineSplitter{log: log, source: logspb.Source_SOURCE_STDOUT}
	s.write([]byte("a\nb"))
	s.write([]byte("c\n"))
	s.write([]byte("d"))
	s.flush()
	s.flush()
	s.write(bytes.Repeat([]byte("y"), maxLine))
	s.write([]byte("\nz\n"))
	s.write(append(bytes.Repeat([]byte("w"), maxLine+1), '\n'))
	lines, _, err := log.ring.Reader(0).TryNext(0, 0)
	must.NoError(t, err)
	var got []string
	for _, l := range lines {
		got = append(got, fmt.Sprintf("%d%.1s%t", len(l.GetData()), l.GetData(), l.GetPartial()))
	}
	want := fmt.Sprintf("[1afalse 2bfalse 1dtrue %dyfalse 1zfalse %dwtrue 1wfalse]", maxLine, maxLine)
	if fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}
