//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"mime/multipart"
	"net/http"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/volumepb"
	"waypoint/test/harness"
	"waypoint/test/hosts"
)

const guestbookURL = "http://web." + hosts.Domain + "/"

func (l *lab) deployGuestbook(ctx context.Context) error {
	const volume = `/replicas/a volumes = ["pictures:/pictures"]`
	if err := l.show(ctx, "sed", "-i", volume, "waypoint.hcl"); err != nil {
		return err
	}
	if err := l.show(ctx, "waypoint", "up"); err != nil {
		return err
	}
	if _, err := l.awaitSpares(ctx); err != nil {
		return err
	}
	return l.showData(ctx)
}

// awaitSpares waits until the database and the volume can lose a machine, and moves the volume to the primary's
// machine. It returns the name of that machine.
func (l *lab) awaitSpares(ctx context.Context) (primary string, err error) {
	err = harness.Until(ctx, 3*time.Minute, func() error {
		var databases databasepb.ListDatabasesResponse
		var volumes volumepb.ListResponse
		err := errors.Join(l.query(ctx, &databases, "database", "status", "db"), l.query(ctx, &volumes, "volume", "list"))
		if err != nil {
			return err
		}
		primary = databases.GetDatabases()[0].With(databasepb.Role_ROLE_PRIMARY).GetMember().GetHost()
		pictures := volumes.GetVolumes()[0].GetCopies()
		if primary == "" || len(pictures.GetConfirmers()) < 2 {
			return errors.New("the database has no primary, or the volume lacks a copy")
		}
		if pictures.GetWriter() != primary {
			err := l.show(ctx, "waypoint", "volume", "move", "pictures", "-to="+primary, "-auto-approve")
			return errors.Join(err, errors.New("the volume is on another machine than the primary"))
		}
		return l.do(ctx, "laptop", "waypoint", "machine", "check")
	})
	return primary, err
}

func (l *lab) showData(ctx context.Context) error {
	return errors.Join(l.show(ctx, "waypoint", "database", "status"), l.show(ctx, "waypoint", "volume", "list"))
}

func (l *lab) cutPower(ctx context.Context) error {
	machine, err := l.awaitSpares(ctx)
	if err != nil {
		return err
	}
	l.out.say("Three guests sign the guestbook all the time, each with a picture, and remember what was confirmed.")
	stop := l.guests.Start(ctx, 200*time.Millisecond, hosts.Addr("a"), hosts.Addr("b"), hosts.Addr("c"))
	defer stop()
	if _, err := l.guests.Await(ctx, 50, time.Now(), time.Minute); err != nil {
		return err
	}
	if err := l.do(ctx, "off", machine); err != nil {
		return err
	}
	cut := time.Now()
	l.out.say("%s has lost its power, with the app, its pictures, the primary and a server ...", machine)
	first, err := l.guests.Await(ctx, 20, cut, 3*time.Minute)
	if err != nil {
		return err
	}
	l.out.passed("entries are confirmed again, after %.0f s", first.Sub(cut).Seconds())
	return errors.Join(l.showData(ctx), l.checkEntries(ctx))
}

func (l *lab) checkEntries(ctx context.Context) error {
	confirmed, err := l.guests.Verify(ctx)
	if err == nil {
		l.out.passed("%d entries were confirmed, and each is there with its picture", confirmed)
	}
	return err
}

func (l *lab) deployWithout(ctx context.Context) error {
	const from, to = "<h1>Guestbook", "<h1>Our guestbook"
	if err := l.show(ctx, "sed", "-i", "s/"+from+"/"+to+"/", "main.go"); err != nil {
		return err
	}
	if err := l.show(ctx, "waypoint", "up"); err != nil {
		return err
	}
	if err := l.show(ctx, "sh", "-c", fmt.Sprintf("curl -s %s | grep %q", guestbookURL, to)); err != nil {
		return err
	}
	return l.checkEntries(ctx)
}

// guestbook is the hosts.App in examples/guestbook. A record is an entry with a picture.
type guestbook struct{}

func (guestbook) Write(ctx context.Context, client *http.Client, name string) error {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, err := form.CreateFormFile("picture", "picture.png")
	if err != nil {
		return err
	}
	_, err = file.Write(hosts.Picture(name))
	if err := errors.Join(err, form.WriteField("name", name), form.Close()); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, guestbookURL, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", form.FormDataContentType())
	_, err = hosts.Send(client, req, http.StatusSeeOther)
	return err
}

func (guestbook) Missing(ctx context.Context, client *http.Client, names []string) (missing []string, err error) {
	entries, err := get(ctx, client, "entries")
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for line := range strings.Lines(entries) {
		id, name, _ := strings.Cut(strings.TrimSpace(line), "\t")
		ids[name] = id
	}
	for _, name := range names {
		var picture string
		if id, found := ids[name]; found {
			picture, err = get(ctx, client, "pictures/"+id)
		}
		if err != nil {
			return nil, err
		}
		if picture != string(hosts.Picture(name)) {
			missing = append(missing, name)
		}
	}
	return missing, nil
}

func get(ctx context.Context, client *http.Client, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, guestbookURL+path, nil)
	if err != nil {
		return "", err
	}
	return hosts.Send(client, req, http.StatusOK)
}
