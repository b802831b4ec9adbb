package e2e

import (
	"bytes"
	"errors"
	"net"
	"net/url"
	"os"
	"slices"
	"testing"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/runnerpb"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// TestRedis follows a database on one machine from its creation through backups in a bucket to its end.
func TestRedis(t *testing.T) {
	dockerd.NeedImage(t, dockerd.Redis)
	ctx, c := testContext(t), startForContainers(t)
	store := s3.Start(t, net.JoinHostPort(dockerd.Addr(t), "0"))
	must.NoError(t, harness.WriteRedisProject(c, 1, "backup {\n"+store.Attributes("shop")+"}"))
	sees := func(want string, args ...string) {
		t.Helper()
		harness.Prints(t, c.Command(ctx, args...), 0, want)
	}
	refuses := func(want string, args ...string) {
		t.Helper()
		harness.Prints(t, c.Command(ctx, args...), 1, want)
	}
	asApp := func(want, command string) {
		t.Helper()
		sees(want, "exec", "-app=client", "--", "sh", "-c", `redis-cli --no-auth-warning -u "$REDIS_URL" `+command)
	}
	sees("cache-1: primary", "up")
	asApp("OK", "SET color green")
	asApp("NOPERM", "REPLICAOF NO ONE")
	sees("Backed up cache", "database", "backup")
	between := time.Now().Format(time.RFC3339Nano)
	asApp("OK", "SET color red")
	must.NoError(t, harness.Until(ctx, 2*time.Minute, func() error { return restoreIsTested(t, c) }))
	sees("the last writes before a failure can be lost", "database", "status")
	refuses("has no replica", "database", "switchover")

	sees("the newest before", "database", "restore", "-at="+between, "-as=old")
	sees("green", "database", "connect", "old", "--", "GET", "color")
	sees("The former database is cache-old", "database", "replace", "cache", "-with=old")
	asApp("green", "GET color")
	sees("The former database is old", "database", "replace", "cache", "-with=cache-old", "-keep-as=old")
	asApp("red", "GET color")
	importsDump(t, c)
	sees("red", "database", "connect", "old", "-admin", "--", "GET", "color")

	sees("its backups stay", "database", "destroy", "old", "-confirm=old")
	restoresRedisInTheWebUI(t, c, asApp)
	sees("its backups stay", "database", "destroy", "cache-old", "-confirm=cache-old")
	refuses("in use by client v1", "database", "destroy", "cache", "-confirm=cache")
	sees("its backups stay", "database", "destroy", "cache", "-confirm=cache", "-force")
	refuses("which would be created empty", "up")
	mustRun(t, c, ctx, "destroy", "-auto-approve")
	if left := dockerd.Docker(t, "volume", "ls", "--quiet", "--filter=label=waypoint.database"); left != "" {
		t.Errorf("volumes are left: %s", left)
	}
}

// restoresRedisInTheWebUI backs up "cache" on its page, restores a copy, and lets the app use the copy.
func restoresRedisInTheWebUI(t *testing.T, c *harness.Cluster, asApp func(want, command string)) {
	runAgentUntilEnd(t, c)
	w := newWebUser(t, c)
	w.open("/data")
	w.follow("cache")
	w.press("Measure")
	w.find(`Size</dt><dd>[\d.]+ [KM]iB`)
	asApp("OK", "SET color blue")
	w.backUp()
	asApp("OK", "SET color gray")
	must.NoError(t, harness.Until(t.Context(), time.Minute, func() error {
		var list runnerpb.ListResponse
		must.NoError(t, c.Query(t.Context(), &list, "runner", "list"))
		if !slices.ContainsFunc(list.GetRunners(), func(r *runnerpb.Runner) bool { return !r.GetLocal() }) {
			return errors.New("the runner has not connected")
		}
		return nil
	}))
	w.follow("Restore")
	w.follow("More options")
	at := w.find(`name="at" value="([^"]+)"`)
	w.send(url.Values{"at": {at}, "as": {"cache"}})
	w.find("there is a database cache already")
	w.send(url.Values{"at": {at}, "as": {"copy"}})
	w.find("The new database copy gets the data that cache had")
	w.send(url.Values{})
	w.awaitJob()
	w.follow("Open copy")
	w.follow("Replace cache with copy")
	w.send(url.Values{"confirm": {"copy"}})
	w.find("nothing was done")
	asApp("gray", "GET color")
	w.send(url.Values{"confirm": {"cache"}})
	w.awaitJob()
	asApp("blue", "GET color")
}

func restoreIsTested(t *testing.T, c *harness.Cluster) error {
	var list databasepb.ListDatabasesResponse
	must.NoError(t, c.Query(t.Context(), &list, "database", "status", "cache"))
	s := list.GetDatabases()[0].GetDatabase().GetBackups().GetStatus()
	if s.GetTestFailure() != nil {
		t.Fatalf("the restore test has failed: %s", s.GetTestFailure().GetError())
	}
	if s.GetTestedAt() == nil {
		return errors.New("no restore was tested")
	}
	return nil
}

// importsDump copies the keys of "cache" into "old", which must first refuse to lose its own.
func importsDump(t *testing.T, c *harness.Cluster) {
	t.Helper()
	dump := mustRun(t, c, t.Context(), "database", "export", "cache", "-output="+c.Dir+"/dump.rdb")
	whole, err := os.ReadFile(c.Dir + "/dump.rdb")
	if err != nil {
		t.Fatalf("%v\n%s", err, dump)
	}
	const withoutKeys = "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00" // the version, the end, and no checksum
	for _, try := range []struct {
		flag string
		dump []byte
		code int
		want string
	}{
		{"-replace=false", whole, 1, "has keys already"},
		{"-replace", whole[:len(whole)/2], 1, "nothing was imported"},
		{"-replace", nil, 1, "the dump is empty"},
		{"-replace", []byte(withoutKeys), 1, "all keys of this database (1) would be lost"},
		{"-replace", whole, 0, "Imported into old"},
	} {
		cmd := c.Command(t.Context(), "database", "import", "old", try.flag)
		cmd.Stdin = bytes.NewReader(try.dump)
		harness.Prints(t, cmd, try.code, try.want)
	}
}
