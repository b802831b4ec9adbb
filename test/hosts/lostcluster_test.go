//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

const giteaWithDirectory = `services:
  gitea:
    image: gitea/gitea:1.25
    restart: always
    ports: ["3000:3000", "2222:2222"]
    volumes: ["./data:/data"]
`

// guestbookExtras replaces the first line of the guestbook's app.
const guestbookExtras = `variable "signing_key" {
  generate = "password"
}
app "web" {
  config {
    env = { SIGNING_KEY = var.signing_key }
  }
  schedule "report" {
    cron    = "0 3 * * *"
    command = ["sh", "-c", "echo $MAIL_PASSWORD $SIGNING_KEY"]
  }`

// lostCluster is what the test knows about a cluster that it backs up and destroys.
type lostCluster struct {
	store        *s3.Store
	recoveryFile string // outside of the laptop's home
	sites        []*site
	signingKey   string
	commit       string // that was pushed to Gitea
	emptiedAt    time.Time
}

func TestOneCommandBringsALostClusterBack(t *testing.T) {
	l := Start(t, Ready)
	c := &lostCluster{
		store:        s3.ServeSeaweedFS(t, l.Listen(), cached("../seaweedfs/bin/weed")),
		recoveryFile: filepath.Join(l.dir, "waypoint.recovery"),
	}
	runSteps(l, []namedStep{
		{"machines and backups are set up", c.setUp},
		{"sites are deployed", c.deploySites},
		{"keys are rotated", rotateKeys},
		{"a bucket that is away stops no site", c.loseBucket},
		{"backups fail no request", c.backUpUnderWrites},
		{"everything is lost", loseEverything},
		{"the bucket is emptied", c.emptyBucket},
		{"one command restores", c.restore},
		{"the sites are whole", c.checkSites},
		{"the new cluster makes and tests backups", checkNewBackups},
		{"a trial runs on one machine", c.restoreAsTrial},
	})
}

const bucketLocation = "s3://" + s3.Bucket + "/waypoint"

func (c *lostCluster) setUp(l *Lab) {
	c.store.KeepVersions(l.t)
	c.store.FailSome(10, 1)
	runWithStoreKey(l, "machine", "init", "root@a", "root@b", "ubuntu@c", "-domain="+Domain, "-backup="+bucketLocation,
		"-backup-endpoint="+c.store.Endpoint, "-backup-store-ca="+saveAuthority(l, c.store), "-recovery-file="+c.recoveryFile)
}

func setUpBucket(l *Lab, store *s3.Store, recoveryFile string) {
	runWithStoreKey(l, "backup", "setup", bucketLocation,
		"-endpoint="+store.Endpoint, "-store-ca="+saveAuthority(l, store), "-recovery-file="+recoveryFile)
}

// saveAuthority returns the path of a file on the laptop with the authority of a store's certificate.
func saveAuthority(l *Lab, store *s3.Store) string {
	path := filepath.Join(l.Home(), "store.pem")
	must.NoError(l.t, os.WriteFile(path, []byte(store.CA), 0o600))
	return path
}

// runWithStoreKey runs a command of Waypoint with the key of the S3 store in its environment.
func runWithStoreKey(l *Lab, args ...string) {
	command := []string{"env", "AWS_ACCESS_KEY_ID=" + s3.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + s3.SecretAccessKey, "waypoint"}
	l.show(l.Laptop(append(command, args...)...))
}

func (c *lostCluster) deploySites(l *Lab) {
	project := filesOf(l, "../../examples/guestbook")["waypoint.hcl"]
	upIn(l, "guestbook", map[string]string{"waypoint.hcl": strings.Replace(project, `app "web" {`, guestbookExtras, 1)})
	l.Waypoint("config", "set", "MAIL_PASSWORD=example-mail-password")
	l.Waypoint("hostname", "add", "www.example.org")
	c.signingKey = strings.TrimSpace(l.Waypoint("secret", "get", "signing_key"))

	l.Waypoint("port", "open", "2222")
	repo := deployGitea(l, giteaWithDirectory)
	l.Until(time.Minute, func() error { return repo.reach("a") })
	must.NoError(l.t, repo.push("a"))
	c.commit = repo.git("rev-parse", "HEAD")

	blog := deployWordPress(l)
	blog.app = restoredWordPress{blog.app.(*wordpress)}
	checkMembers := func(l *Lab) error { return l.wantOutput("primary", "database", "status", "-project=guestbook", "db") }
	checkCommit := func(l *Lab) error {
		_, err := l.Get(giteaAPI + "v1/repos/ann/notes/git/commits/" + c.commit)
		return err
	}
	c.sites = []*site{
		blog,
		{Ledger: NewLedger(giteaPackages{}, l.Dial), project: "gitea", pause: 2 * time.Second, check: checkCommit},
		{Ledger: NewLedger(guestbookApp(urlOf("web")), l.Dial), project: "guestbook", pause: 5 * pace, check: checkMembers},
	}
}

// rotateKeys returns when the keyring from the time of the recovery file no longer opens the cluster's secrets.
func rotateKeys(l *Lab) {
	a := l.Machine("a")
	a.Run("waypoint operator keyring export -data-dir=/var/lib/waypoint /root/old.keyring")
	keyring := filepath.Join(l.Home(), "old.keyring")
	l.show(l.Laptop("sh", "-c", `umask 077; ssh root@a cat old.keyring >"$0"`, keyring))
	l.Waypoint("operator", "snapshot", "save", "old.snapshot")
	l.Waypoint("operator", "snapshot", "verify", "-keyring="+keyring, "old.snapshot")
	replaceKeys(l)
	l.Until(recovery, func() error {
		const script = `rm -f new.snapshot; waypoint operator snapshot save new.snapshot &&
			waypoint operator snapshot verify -keyring="$0" new.snapshot 2>&1 | grep 'does not open'`
		_, err := Output(l.Laptop("sh", "-c", script, keyring))
		return err
	})
}

func (c *lostCluster) loseBucket(l *Lab) {
	c.store.SetReachable(false)
	defer c.store.SetReachable(true)
	verify := visitAll(l, c.sites...)
	refused(l.t, l, "backup", "now", "-project=wordpress")
	verify()
}

// backUpUnderWrites leaves those writes in the ledgers that were confirmed before the backups began.
func (c *lostCluster) backUpUnderWrites(l *Lab) {
	verify := visitAll(l, c.sites...)
	began := time.Now()
	for _, s := range c.sites {
		l.Waypoint("backup", "now", "-project="+s.project)
	}
	verify()
	l.Waypoint("backup", "status")
	for _, s := range c.sites {
		s.wantNoFailure(l)
		s.confirmed = slices.DeleteFunc(s.confirmed, func(r record) bool { return r.confirmed.After(began) })
	}
}

// loseEverything destroys the machines, and boots the machines d, e and f.
func loseEverything(l *Lab) {
	loseMachines(l)
	addWithoutImages(l, "d", "e", "f")
}

// loseMachines destroys all machines, and leaves the laptop only its key for ssh.
func loseMachines(l *Lab) {
	var names []string
	for _, m := range l.Machines {
		names = append(names, m.Name)
	}
	l.PowerOff(names...)
	for _, name := range names {
		must.NoError(l.t, os.Remove(filepath.Join(l.dir, name+".disk")))
	}
	entries, err := os.ReadDir(l.Home())
	for _, entry := range entries {
		if entry.Name() != ".ssh" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(l.Home(), entry.Name())))
		}
	}
	must.NoError(l.t, errors.Join(err, os.Mkdir(filepath.Join(l.Home(), "guestbook"), 0o755)))
}

// addWithoutImages boots machines whose engines are empty. The lab has no registry.
func addWithoutImages(l *Lab, names ...string) {
	l.Add(Ready, names...)
	for _, name := range names {
		l.Machine(name).Run(`docker image prune --all --force && test -z "$(docker image ls --quiet)"`)
	}
}

func (c *lostCluster) emptyBucket(l *Lab) {
	c.emptiedAt = time.Now() // Booting the new machines has taken longer than the store's clock resolves.
	l.t.Logf("deleted %d objects", c.store.DeleteAll(l.t, nil))
	refused(l.t, l, "machine", "init", "root@d", "-restore="+c.recoveryFile)
}

func (c *lostCluster) restore(l *Lab) {
	at := "-at=" + c.emptiedAt.Add(-2*time.Second).Format(time.RFC3339)
	began := time.Now()
	printed := l.Waypoint("machine", "init", "root@d", "root@e", "root@f", "-restore="+c.recoveryFile, at)
	l.t.Logf("the restore has taken %s, with setting up machines and moving bytes", time.Since(began).Round(time.Second))
	wantAll(l.t, printed, "guestbook", "gitea", "wordpress", "www.example.org", Addr("d"))
	for _, machine := range []string{"d", "e", "f"} {
		for _, url := range []string{urlOf("web"), urlOf("gitea"), urlOf("wordpress"), "http://www.example.org/"} {
			_, err := get(l.t.Context(), DialFunc(l.Dial).clientOf(Addr(machine)), url)
			must.NoError(l.t, err)
		}
	}
}

func (c *lostCluster) checkSites(l *Lab) {
	for _, s := range c.sites {
		s.wantAll(l)
		must.NoError(l.t, s.write(l.t.Context(), newClient(l.Dial)))
	}
	printed := l.Waypoint("schedule", "run", "-project=guestbook", "-app=web", "report")
	wantAll(l.t, printed, "example-mail-password "+c.signingKey)
	repo := &giteaClone{lab: l, dir: l.Home()}
	wantAll(l.t, repo.git("ls-remote", repo.url("e"), "main"), c.commit)
	awaitVolumes(l, "", isWhole)
	l.Until(recovery, func() error {
		return l.wantOutput("3 of 3 members", "database", "status", "-project=guestbook", "db")
	})
}

func checkNewBackups(l *Lab) {
	for _, project := range []string{"wordpress", "gitea", "guestbook"} {
		l.Waypoint("backup", "now", "-project="+project)
	}
	l.Waypoint("backup", "test", "-project=wordpress")
	l.Waypoint("backup", "status")
}

// restoreAsTrial restores the backups of the new cluster, which keeps running.
func (c *lostCluster) restoreAsTrial(l *Lab) {
	addWithoutImages(l, "g")
	refused(l.t, l, "machine", "init", "root@g", "-restore="+c.recoveryFile)
	l.Waypoint("machine", "init", "root@g", "-restore="+c.recoveryFile, "-trial")
	for _, s := range c.sites {
		var names []string
		for _, r := range s.confirmed {
			names = append(names, r.name)
		}
		missing, err := s.app.Missing(l.t.Context(), DialFunc(l.Dial).clientOf(Addr("g")), names)
		if err != nil || len(missing) > 0 {
			l.t.Errorf("the trial of %s lacks %d of %d records: %v", s.project, len(missing), len(names), err)
		}
	}

	const reach = `app=$(docker ps --quiet --filter=label=waypoint.app=web | head -1)
		docker exec $app sh -c 'if nc -w 3 %s 53 -e true; then echo connected; else echo blocked; fi'`
	for machine, want := range map[string]string{"d": "connected", "g": "blocked"} {
		harness.Prints(l.t, l.command(l.t.Context(), "run", machine, fmt.Sprintf(reach, LaptopAddr)), 0, want)
	}
}
