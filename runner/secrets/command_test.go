package secrets

import (
	"strings"
	"testing"
	"time"
)

func TestCommandsGiveAValueOrSayWhyNot(t *testing.T) {
	shell := func(script string) []string { return []string{"sh", "-c", script} }
	for name, c := range map[string]struct {
		args       []string
		value, err string
	}{
		"no shell":   {args: []string{"echo", "$HOME | a"}, value: "$HOME | a"},
		"lines":      {args: shell(`printf 'a\nb\n\n'; echo noise >&2`), value: "a\nb\n"},
		"no input":   {args: []string{"cat"}, err: "cat on here has printed no value"},
		"failure":    {args: shell("echo hunter2; echo 'not signed in.' >&2; exit 3"), err: "sh on here: exit status 3; it said: not signed in"},
		"not there":  {args: []string{"no-such-program", "hunter2"}, err: "no-such-program is not in the PATH on here"},
		"no end":     {args: []string{"yes", "hunter2"}, err: "has printed more than 64 KiB"},
		"not a text": {args: shell(`printf 'hunter2\377'`), err: "not text"},
	} {
		value, err := Command{Args: c.args, Host: "here", Timeout: time.Minute}.Run(t.Context())
		if value != c.value || (err == nil) != (c.err == "") {
			t.Errorf("%s: %q, %v", name, value, err)
		} else if err != nil && (!strings.Contains(err.Error(), c.err) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestASlowCommandIsEnded(t *testing.T) {
	_, err := Command{Args: []string{"sleep", "300"}, Host: "here", Timeout: 50 * time.Millisecond}.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "sleep on here has not ended within 50ms") {
		t.Error(err)
	}
}
