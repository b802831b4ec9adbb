//go:build linux

package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"waypoint/test/hosts"
)

// pictureSteps returns the steps of "make picture".
func (l *lab) pictureSteps() []step {
	return []step{
		{"Three machines with Debian", l.startMachines},
		{"Make them a cluster", l.initCluster},
		{"Deploy a website", l.deployWebsite},
		{"Deploy the guestbook", l.deployGuestbook},
		{"Switch a machine off", l.cutPower},
		{"Take a picture of the start page", l.takePicture},
	}
}

// deployWebsite deploys examples/docker under other names, so that the guestbook keeps its URL.
func (l *lab) deployWebsite(ctx context.Context) error {
	if err := os.CopyFS(filepath.Join(l.dir, "home", "website"), os.DirFS("examples/docker")); err != nil {
		return err
	}
	const rename = `s/^project = .*/project = "website"/; s/^app "web"/app "www"/`
	if err := l.show(ctx, "sed", "-i", rename, "../website/waypoint.hcl"); err != nil {
		return err
	}
	return l.show(ctx, "env", "--chdir=../website", "waypoint", "up")
}

// takePicture runs scripts/picture on the laptop, once the guests have made enough requests for the page's chart.
func (l *lab) takePicture(ctx context.Context) error {
	script, err := filepath.Abs("scripts/picture")
	if err != nil {
		return err
	}
	stop := l.guests.Start(ctx, 200*time.Millisecond, hosts.Addr("a"), hosts.Addr("b"), hosts.Addr("c"))
	defer stop()
	if _, err := l.guests.Await(ctx, 200, time.Now(), 5*time.Minute); err != nil {
		return err
	}
	return l.show(ctx, script)
}
