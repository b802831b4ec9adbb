package packages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/hashicorp/go-hclog"
	"pgregory.net/rapid"

	"waypoint/api/machinepb"
)

func TestPendingUpdatesAreReadFromTheSimulation(t *testing.T) {
	all, security := parsePending(`The following packages have been kept back:
  held
Inst libc6 [2.36-9] (2.36-9+deb12u3 Debian-Security:12/stable-security [amd64]) []
Inst runc [1.1.12-0ubuntu3] (1.3.3-0ubuntu1 Ubuntu:24.04/noble-updates, Ubuntu:24.04/noble-security [amd64])
Inst debian-security-support [1] (2 Debian:12.9/stable [all]) [mod-security:amd64 ]
Conf libc6 (2.36-9+deb12u3 Debian-Security:12/stable-security [amd64])
Conf unpacked (1 [all])
Inst
`)
	if got := fmt.Sprint(all, security); got != "[debian-security-support libc6 runc unpacked] [libc6 runc]" {
		t.Errorf("the updates are %s", got)
	}
}

func TestRebootRequired(t *testing.T) {
	booted := time.Unix(1000, 0)
	for _, c := range []struct {
		running, file string
		want          bool
	}{
		{"6.1.0-9-amd64", "boot/vmlinuz-6.1.0-10-amd64", true},
		{"6.1.0-9-amd64", "boot/vmlinuz-6.1.0-9-amd64", false},
		{"6.1.0-9-cloud-amd64", "boot/vmlinuz-6.1.0-10-amd64", false},
		{"6.1.0-40-amd64", "boot/vmlinuz-6.12.43+deb12-amd64", true},
		{"6.12.74+deb13-amd64", "boot/vmlinuz-6.12.74+deb13+1-amd64", true},
		{"6.8.0-100-generic", "boot/vmlinuz-6.8.0-99-generic", false},
		{"5.14.0-427.el9.x86_64", "boot/vmlinuz-5.14.0-427.2.1.el9_4.x86_64", true},
		{"5.14.0-427.el9.x86_64", "boot/vmlinuz-0-rescue-99", false},
		{"6.9.1-arch1-1", "boot/vmlinuz-linux", false},
		{"6.1.0-9-amd64", "var/lib/dpkg/info/linux-image-6.1.0-9-amd64.list", true},
		{"6.8.0-45-generic", "run/reboot-required", true},
	} {
		root := fstest.MapFS{
			"proc/sys/kernel/osrelease":                            {Data: []byte(c.running + "\n")},
			"var/lib/dpkg/info/linux-image-" + c.running + ".list": {ModTime: booted.Add(-time.Hour)},
		}
		root[c.file] = &fstest.MapFile{ModTime: booted.Add(time.Hour)}
		if got := RebootRequired(root, booted); got != c.want {
			t.Errorf("with %s running and %s: %t", c.running, c.file, got)
		}
	}
}

func TestKernelsAreOrderedByTheirNumbers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		form := rapid.SampledFrom([]string{"%d.%d.0-%d-generic", "%d.%d.%d+deb13-cloud-arm64"}).Draw(t, "form")
		version := rapid.SliceOfN(rapid.IntRange(8, 11), 3, 3)
		a, b := version.Draw(t, "a"), version.Draw(t, "b")
		got := isNewerKernel(fmt.Sprintf(form, a[0], a[1], a[2]), fmt.Sprintf(form, b[0], b[1], b[2]))
		if got != (slices.Compare(a, b) > 0) {
			t.Fatalf("newer is %t", got)
		}
	})
}

func TestUpdatesAreInstalledOnlyOnceAndOnlyWhenDrained(t *testing.T) {
	var steps []step
	var failure error
	u := New(false, hclog.NewNullLogger())
	u.facts.Store(&machinepb.Packages{})
	u.run = func(_ context.Context, what step) (string, error) {
		steps = append(steps, what)
		return "", failure
	}
	now, changed := time.Now(), time.Time{}
	want := func(wanted ...step) {
		t.Helper()
		steps = nil
		u.takeStep(t.Context(), now, changed)
		u.takeStep(t.Context(), now, changed)
		if !slices.Equal(steps, wanted) {
			t.Fatalf("the steps are %v, want %v", steps, wanted)
		}
	}
	want(list)
	changed = now.Add(-time.Minute)
	want(list)

	failure = errors.New("no mirror")
	u.Follow(&machinepb.WatchResponse{PatchRoundId: "round"})
	want(refresh)
	failure = nil
	now = now.Add(2 * retryInterval)
	want(refresh)

	drain := &machinepb.Drain{Id: "drain", Reason: machinepb.Drain_REASON_REBOOT, Phase: machinepb.Drain_PHASE_DRAINED}
	u.Follow(&machinepb.WatchResponse{Machine: &machinepb.Machine{Drain: drain}})
	want()
	drain.Patch, drain.Phase = true, machinepb.Drain_PHASE_DRAINING
	want()
	drain.Phase = machinepb.Drain_PHASE_DRAINED
	failure = errorIn("Unpacking\ndpkg: error processing package x (--configure):\nE: dpkg has failed\n")
	want(install)
	facts := u.Facts()
	if facts.GetCheckError() != "" || facts.GetInstallError() != "dpkg: error processing package x (--configure); dpkg has failed" {
		t.Errorf("the facts are %v", facts)
	}
}
