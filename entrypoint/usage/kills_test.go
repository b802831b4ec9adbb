package usage

import (
	"slices"
	"testing"
)

func TestEachKillIsToldOnceWithItsCause(t *testing.T) {
	const (
		atLimit   = KillPrefix + "the container reached its memory limit of 64 MiB"
		onMachine = KillPrefix + "the machine had no memory left"
		limit     = "67108864\n"
		old       = "sys/fs/cgroup/memory/memory."
		current   = "sys/fs/cgroup/memory."
	)
	inV1 := v1("/docker/c", "/docker/c", "", 0).with(files{old + "limit_in_bytes": limit})
	inV2 := v2("/", "/", "", 0).with(files{current + "max": limit})
	for name, c := range map[string]struct {
		before, after files
		want          []string
	}{
		"at the limit":          {inV2, files{current + "events": "max 9\noom 1\noom_kill 1\n"}, []string{atLimit}},
		"below the limit":       {inV2, files{current + "events": "max 0\noom 0\noom_kill 1\n"}, []string{onMachine}},
		"before the app":        {inV2.with(files{current + "events": "oom 1\noom_kill 1\n"}), nil, nil},
		"at the limit, v1":      {inV1, files{old + "oom_control": "oom_kill_disable 0\noom_kill 2\n", old + "max_usage_in_bytes": limit}, []string{atLimit}},
		"below the limit, v1":   {inV1, files{old + "oom_control": "oom_kill 1\n", old + "max_usage_in_bytes": "4096\n"}, []string{onMachine}},
		"without a kill, v1":    {inV1, files{old + "max_usage_in_bytes": limit}, nil},
		"in a cgroup it shares": {inV2.with(started(7, 6, 0)), files{current + "events": "oom 1\noom_kill 1\n"}, nil},
	} {
		root := t.TempDir()
		started(1, 0, 0).with(c.before).write(t, root)
		var told []string
		kills := watchKills(&meter{root: root}, func(message string) { told = append(told, message) })
		c.after.write(t, root)
		kills.Check()
		kills.Check()
		if !slices.Equal(told, c.want) {
			t.Errorf("%s: got %q, want %q", name, told, c.want)
		}
	}
}
