//go:build faults

package machines_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"waypoint/test/must"
)

// TestTroubleshootingOnMachinesThatRun causes each symptom of docs/operations/troubleshooting.md in which no machine is
// lost, and follows the page. testdata/standins.sh has the commands that do not run as they are typed.
func TestTroubleshootingOnMachinesThatRun(t *testing.T) {
	in := startInstallation(t, "n1")
	_ = t.Run("certificate", in.certificateFails) &&
		t.Run("job", in.jobHangs) &&
		t.Run("site", in.siteIsDown) &&
		t.Run("disk", in.diskIsFull) &&
		t.Run("database", in.databaseHasNoPrimary)
}

// TestTroubleshootingAfterLosingMachines loses one machine, follows the page with the steps in by-hand.md, and then
// loses two machines.
func TestTroubleshootingAfterLosingMachines(t *testing.T) {
	in := startInstallation(t, "n3")
	_ = t.Run("one", in.machineIsGone) && t.Run("most", in.mostMachinesAreGone)
}

// certificateFails adds a hostname whose DNS record leads to a machine without a server.
func (in *installation) certificateFails(t *testing.T) {
	in.records.Store("www.example.com.", in.machines[laptop].Addr())
	in.run(t, laptop, "waypoint hostname add www.example.com")
	in.follow(t, "A certificate failed", meanwhile{
		"waypoint operator certificate delete": func() { in.records.Store("www.example.com.", in.machines["n2"].Addr()) },
	})
}

// jobHangs starts a build that never ends, and behind it a build for a runner that is stopped.
func (in *installation) jobHangs(t *testing.T) {
	const jobID = `\b01[0-9A-Z]{24}\b`
	in.run(t, "n2", "systemctl stop waypoint-runner")
	hanging := in.await(t, "waypoint up -remote -detach -host=n1 -var=prepare='sleep 3600'", jobID)
	waiting := in.await(t, "waypoint build -remote -detach -host=n2", jobID)
	in.actual["01MA9C3T5W8XK2D7QH4RZB6NVE"] = hanging
	in.follow(t, "A job hangs", nil)
	in.run(t, laptop, "waypoint job watch "+waiting) // fails unless the job has succeeded
}

// siteIsDown releases a version that crashes, and keeps crashing, once a certain file is uploaded.
func (in *installation) siteIsDown(t *testing.T) {
	in.run(t, laptop, `cp serve.sh serve.good
		cp crash.sh serve.sh
		waypoint up -remote
		mv serve.good serve.sh
		waypoint exec -app=web -- touch /data/cart.json || true # the crash may cut the session`)
	in.await(t, "waypoint logs -app=web", "panic")
	in.follow(t, "The site is down", nil)
}

// diskIsFull fills /var of a machine, and then writes more to the cluster than fits into the 16 MiB that a server reserves
// for its Raft log at a time.
func (in *installation) diskIsFull(t *testing.T) {
	in.run(t, "n2", `used=$(df --output=used /var | tail -n 1)
		mount -o remount,size=$((2 * used + 200000))k /var
		! cat /dev/zero >/var/log/import.log`)
	in.run(t, laptop, `waypoint project apply other
		for _ in {1..80}; do
			value=$(head -c 45000 /dev/urandom | base64 --wrap=0)
			waypoint config set -project=other A=$value B=$value C=$value D=$value
		done`)
	in.follow(t, "A disk is full", nil)
	in.awaitVoters(t)
}

// databaseHasNoPrimary stops Docker on the two machines that have all confirmed writes.
func (in *installation) databaseHasNoPrimary(t *testing.T) {
	in.makeAsynchronous(t, "n3")
	in.run(t, laptop, `waypoint database connect -- --command='INSERT INTO orders VALUES (1001)'`)
	// Members that stop in order would hand over to n3. So they crash, the primary first, and Docker does not restart them.
	for _, name := range []string{"n1", "n2"} {
		in.killMember(t, name)
	}
	var stops sync.WaitGroup
	for _, name := range []string{"n1", "n2"} {
		stops.Go(func() {
			if _, err := in.shell(t.Context(), name, "systemctl stop docker"); err != nil {
				t.Error(err)
			}
		})
	}
	stops.Wait()
	in.follow(t, "The database has no primary", nil)
	in.awaitOrders(t, 1001)
}

// machineIsGone loses the machine that has the volume and the database's primary.
func (in *installation) machineIsGone(t *testing.T) {
	in.backUp(t)
	in.lose(t, "n3")
	in.follow(t, "A machine is down", meanwhile{"waypoint status": func() { in.replaceByHand(t) }})
	in.awaitVoters(t)
	in.awaitOrders(t, 1000)
}

func (in *installation) replaceByHand(t *testing.T) {
	in.follow(t, "Replacing a lost machine", meanwhile{
		"waypoint up": func() {
			in.await(t, "curl -sS https://shop.example.com/", "Welcome") // already before there is a new machine
			in.replaceMachine(t, "n3")
		},
	})
}

// mostMachinesAreGone takes the worst case: the remaining machine has neither the volume nor a member that may take over.
func (in *installation) mostMachinesAreGone(t *testing.T) {
	in.awaitManagers(t)
	in.makeAsynchronous(t, "n1")
	in.backUp(t)
	in.lose(t, "n2", "n3")
	in.follow(t, "Most machines are down", meanwhile{"waypoint machine list": func() { in.recoverByHand(t) }})
	in.awaitVoters(t)
	in.awaitOrders(t, 1001)
}

func (in *installation) recoverByHand(t *testing.T) {
	in.follow(t, "Recovering from the last machine", meanwhile{
		"waypoint up": func() {
			in.follow(t, "Restoring a database that has lost its members", nil)
			in.run(t, laptop, `waypoint database connect db -- --command='INSERT INTO orders VALUES (1001)'`)
			in.replaceMachine(t, "n2")
			in.replaceMachine(t, "n3")
		},
	})
}

// addMachine installs Waypoint on an empty machine, and follows the page with its name in place of the example's.
func (in *installation) addMachine(t *testing.T, name string) {
	in.install(t, name)
	in.actual["n3"] = name
	defer delete(in.actual, "n3")
	in.follow(t, "Adding a new machine", nil)
}

func (in *installation) replaceMachine(t *testing.T, name string) {
	must.NoError(t, in.machines[name].Replace())
	must.NoError(t, in.machines[name].Boot())
	in.addMachine(t, name)
}

func (in *installation) lose(t *testing.T, names ...string) {
	for _, name := range names {
		must.NoError(t, in.machines[name].Kill())
	}
}

// backUp gives the other machines backups of the volume and of the database.
func (in *installation) backUp(t *testing.T) {
	in.run(t, laptop, "waypoint volume backup; waypoint database backup")
}

// makeAsynchronous makes the database's member on a machine the replica that writes do not wait for.
func (in *installation) makeAsynchronous(t *testing.T, name string) {
	// awaitRole waits until the database is healthy and the member has one of some roles, and returns that role.
	awaitRole := func(roles string) string {
		status := in.await(t, "waypoint database status db", `(?s)^\+ .*db-\d +`+name+` +(`+roles+`)`)
		return status[strings.LastIndex(status, " ")+1:]
	}
	role := awaitRole("primary|synchronous|replica")
	if role == "primary" {
		in.run(t, laptop, "waypoint database switchover db")
		role = awaitRole("synchronous|replica")
	}
	if role == "synchronous" {
		in.killMember(t, name) // while the member restarts, the other replica takes its role
	}
	awaitRole("replica")
}

func (in *installation) killMember(t *testing.T, name string) {
	member, err := in.machines[name].Container(t.Context(), "label=waypoint.member", "volume=/waypoint/data")
	must.NoError(t, err)
	must.NoError(t, member.Kill(t.Context()))
}

// awaitVoters waits for all three servers. On the page, a machine is already "up" when only its runner is connected.
func (in *installation) awaitVoters(t *testing.T) {
	t.Helper()
	in.await(t, "waypoint operator members", `(?s)(alive +voter.*){3}`)
}

func (in *installation) awaitOrders(t *testing.T, want int) {
	t.Helper()
	const query = `waypoint database connect db -- --tuples-only --command='SELECT count(*) FROM orders'`
	if got := strings.TrimSpace(in.await(t, query, `\d+`)); got != fmt.Sprint(want) {
		t.Errorf("the database has %s orders, want %d", got, want)
	}
}
