package limits

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"waypoint/internal/slice"
	"waypoint/machine/pressure"
	"waypoint/test/must"
)

func (d daemon) start(t *testing.T, pid, flags string) {
	must.NoError(t, writeFile(d.root+pidFile, pid))
	must.NoError(t, writeFile(d.root+"/proc/"+pid+"/cmdline", strings.ReplaceAll("dockerd "+flags, " ", "\x00")))
}

func (d daemon) check(t *testing.T, want parentState, wantText string) error {
	t.Helper()
	got, err := d.configure(&dockerFlags{})
	if text, _ := os.ReadFile(d.root + configFile); got != want || string(text) != wantText {
		t.Errorf("the state is %d with %q, want %d with %q: %v", got, text, want, wantText, err)
	}
	return err
}

const (
	withName = "{\n  \"cgroup-parent\": \"waypoint-containers.slice\""
	withPath = "{\n  \"cgroup-parent\": \"/waypoint.slice/waypoint-containers.slice\""
)

func TestDockerGetsTheSliceWithItsNextStart(t *testing.T) {
	const cgroupfs = `"exec-opts": ["native.cgroupdriver=cgroupfs"]}`
	for _, c := range []struct {
		isUnified            bool
		flags, before, after string
	}{
		{true, "-H fd://", "", withName + "\n}\n"},
		{true, "", "{\n\t\"mtu\": 1400\n}", withName + ",\n\t\"mtu\": 1400\n}"},
		{true, "", "{" + cgroupfs, withPath + "," + cgroupfs},
		{false, "", "{}", withPath + "\n}"},
		{false, "--exec-opt native.cgroupdriver=systemd", "{}", withName + "\n}"},
	} {
		d := daemon{root: t.TempDir(), isUnified: c.isUnified}
		if c.before != "" {
			must.NoError(t, writeFile(d.root+configFile, c.before))
		}
		must.NoError(t, d.check(t, parentUnknown, c.before))
		d.start(t, "7", c.flags)
		for range 2 {
			must.NoError(t, d.check(t, parentPending, c.after))
		}
		d.start(t, "8", c.flags)
		must.NoError(t, d.check(t, parentSlice, c.after))
	}
}

func TestTheSettingFollowsAMachineThatBootsWithVersion2(t *testing.T) {
	d := daemon{root: t.TempDir(), isUnified: true}
	must.NoError(t, writeFile(d.root+configFile, withPath+"}"))
	must.NoError(t, d.check(t, parentUnknown, withName+"}"))
}

func TestWhatAnAdminHasChosenStays(t *testing.T) {
	for _, c := range []struct {
		flags, text string
		want        parentState
		fails       bool
	}{
		{"--cgroup-parent=own.slice", "{}", parentOther, false},
		{"", `{"cgroup-parent": ""}`, parentOther, false},
		{"--config-file /etc/own.json", "{}", parentOther, true},
		{"", `{"mtu": `, parentUnknown, true},
		{"", `null`, parentUnknown, true},
	} {
		d := daemon{root: t.TempDir(), isUnified: true}
		must.NoError(t, writeFile(d.root+configFile, c.text))
		d.start(t, "7", c.flags)
		if err := d.check(t, c.want, c.text); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTheLimitHasRoomForWhatRanBeforeButNotForALeak(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		total := 1<<30 + r.Uint64N(64<<30)
		used := r.Uint64N(total - pressure.Margin(total))
		var own, peer baseline
		var w window
		for minute := range int64(60) {
			usage := pressure.Usage{Total: used, Largest: used}
			if minute%7 > 3 {
				usage.Total = total
			}
			own.raise(w.add(time.Unix(60*minute, 0), usage))
			peer.expect([]uint64{2 * total, own.Largest}, total)
			for _, limit := range []uint64{own.limit(total), peer.limit(total)} {
				wastesReserve := used < total/3 && limit != total-slice.Reserve(total)
				if limit < used+pressure.Margin(total) || limit > total || wastesReserve {
					t.Fatalf("seed %d: with %d of %d bytes used, the limit is %d", seed, used, total, limit)
				}
			}
		}
	}
}
