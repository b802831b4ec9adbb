//go:build hosts

package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/trials"
)

// TestConfirmedWritesOutliveTheirWriter is part of "make ci", which runs on busy machines too. So it counts losses,
// and does not measure pauses. It fails with FAULTS_TAGS=break_waiting.
func TestConfirmedWritesOutliveTheirWriter(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	shop := deployShop(l)
	lost := awaitVolumes(l, shop.project, isWhole).GetWriter()

	t.Logf("The writer %s loses power.", lost)
	verify := visitAll(l, shop)
	_, err := shop.Await(t.Context(), 100, time.Now(), recovery)
	must.NoError(t, err)
	holdRoundsBack(l, l.Machine(lost))
	l.PowerOff(lost)
	awaitVolumes(l, shop.project, func(v *copiespb.Volume) bool { return v.GetWriter() != lost })
	verify()

	l.PowerOn(lost)
	writer := l.Machine(awaitVolumes(l, shop.project, isWhole).GetWriter())
	l.awaitCluster("a", "b", "c")

	t.Logf("The new writer %s reboots.", writer.Name)
	verify = visitAll(l, shop)
	boot := writer.BootID()
	rebootWhenAllowed(l, writer)
	if writer.BootID() == boot {
		t.Error("the machine has not rebooted")
	}
	verify()
}

// holdRoundsBack lets visitors write for a while to a writer whose machine service reaches neither copies nor servers,
// until its next boot. Without that, a round could save by luck what was confirmed too early.
func holdRoundsBack(l *Lab, writer *Machine) {
	writer.Run(`nft 'add table ip lab; add chain ip lab out { type filter hook output priority -400; }
		add rule ip lab out meta skuid root tcp dport { 9701, 9707 } drop'`)
	must.NoError(l.t, harness.Pause(l.t.Context(), 2*time.Second))
}

// rebootWhenAllowed repeats a reboot that the cluster refuses. After a machine has returned from a power cut, the swarm
// may elect a leader, and its managers do not count meanwhile.
func rebootWhenAllowed(l *Lab, m *Machine) {
	l.t.Helper()
	var result error
	l.Until(recovery, func() error {
		_, result = Output(l.Laptop("waypoint", "machine", "reboot", m.Name))
		if result != nil && strings.Contains(result.Error(), "cannot carry the work") {
			return result
		}
		return nil
	})
	must.NoError(l.t, result)
}

// deployShop deploys a Compose file with a stateless app, a database service and a service for uploads.
func deployShop(l *Lab) *site {
	l.t.Helper()
	upIn(l, "shop", filesOf(l, "testdata/shop"))
	check := func(l *Lab) error {
		// The database can serve before its instance has found a server again.
		l.Until(recovery, func() error { return l.wantOutput(``, "exec", "-project=shop", "-app=db", "--", "true") })
		return l.wantOutput(`^shop\.products +OK$`, "exec", "-project=shop", "-app=db", "--",
			"mariadb-check", "--user=root", "--password=example-root-password", "--check", "--extended", "shop")
	}
	return &site{Ledger: NewLedger(notes(urlOf("shop")), l.Dial), project: "shop", pause: pace, check: check}
}

// TestSitesCarryOnWithoutAnyOneMachine deploys the sites while the cluster has one machine, and never again. The
// guestbook comes later, for a database with three members. No site may pause for longer than "machine check" has said.
func TestSitesCarryOnWithoutAnyOneMachine(t *testing.T) {
	l := Start(t, Ready)
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	sites := append(deployOrders(l), deployWordPress(l), deployShop(l))
	l.Waypoint("machine", "add", "root@b", "ubuntu@c")
	l.Deploy()
	hasNoFiles := func(*Lab) error { return nil }
	book := &site{Ledger: NewLedger(guestbook(l.URL), l.Dial), project: "guestbook", pause: 2 * pace, check: hasNoFiles}

	var hasLostSwarmLeader bool
	victims := trials.Draw(t, 1, []string{"a", "b", "c"})
	for _, name := range victims {
		subtest(l, name+" loses power", func(l *Lab) {
			l.awaitCluster("a", "b", "c")
			l.awaitMembers("db", "3 of 3 members")
			awaitShares(l)
			hasLostSwarmLeader = hasLostSwarmLeader || swarmLeader(l) == name
			for _, s := range sites {
				moveTo(l, s.project, name)
			}
			moveStatelessApp(l, "shop", "shop", name)
			wantPromisedPauses(l, name, append(sites, book))
		})
	}
	if len(victims) == len(l.Machines) && !hasLostSwarmLeader {
		t.Error("no machine has led the swarm when it lost power")
	}
}

// wantPromisedPauses cuts the power of a machine, and compares the pauses of the sites with the check.
func wantPromisedPauses(l *Lab, name string, sites []*site) {
	promised := promisedPauses(l, name)
	if promised["shop/shop"] == 0 {
		l.t.Errorf("the check names no pause of the app without volumes: %v", promised)
	}
	verify := visitAll(l, sites...)

	cut := time.Now()
	l.PowerOff(name)
	defer l.PowerOn(name)
	off := time.Now()
	for _, s := range sites {
		first, err := s.Await(l.t.Context(), 4, off, recovery)
		must.NoError(l.t, err)
		pause := first.Sub(cut).Round(time.Second / 10)
		l.t.Logf("%s has paused for %s, and the check has said %s", s.project, pause, promised[s.project])
		if pause > cmp.Or(promised[s.project], unnoticedLoss) {
			l.t.Errorf("%s has paused for longer than the check has said", s.project)
		}
	}
	verify()
}

// awaitShares waits until the cluster moves no more instances to the machines that have booted.
func awaitShares(l *Lab) {
	l.Until(recovery, func() error {
		machines, err := machinesNow(l)
		for _, status := range machines {
			if m := status.GetMachine(); m.GetSpreadBootId() != m.GetFacts().GetBootId() {
				return fmt.Errorf("machine %s lacks its share", m.GetName())
			}
		}
		return err
	})
}

// unnoticedLoss is the limit for a site of which the check names no pause. Its visitors may all have a request at the
// lost machine, and each sends the next one only when that has failed.
const unnoticedLoss = 10 * time.Second

// promisedPauses waits until the check passes. It returns the longest pause that the check names for the loss of a
// machine, by project, and also by "project/app".
func promisedPauses(l *Lab, name string) map[string]time.Duration {
	var result machinepb.CheckResponse
	l.Until(recovery, func() error { return askJSON(l, &result, "machine", "check") })
	pauses := map[string]time.Duration{}
	for _, check := range result.GetMachines() {
		for _, finding := range check.GetFindings() {
			if check.GetMachine() != name {
				continue
			}
			app := finding.GetApp()
			for _, key := range []string{app.GetProject(), app.GetProject() + "/" + app.GetApp()} {
				pauses[key] = max(pauses[key], time.Duration(finding.GetPauseSeconds())*time.Second)
			}
		}
	}
	return pauses
}

// moveStatelessApp gets the only instance of an app to a machine, and leaves the app free to run anywhere.
func moveStatelessApp(l *Lab, project, app, machine string) {
	const script = `service=$(docker service ls --filter=label=waypoint.project=%s --filter=label=waypoint.app=%s \
			--format='{{.ID}} {{.Replicas}}' | awk '$2 ~ "/1" { print $1 }')
		for change in add rm; do
			docker service update --quiet --no-resolve-image --constraint-$change=node.hostname==%s $service
		done`
	l.Machine(machine).Run(fmt.Sprintf(script, project, app, machine))
	l.Until(recovery, func() error {
		machines, err := machinesNow(l)
		if names := machinesWith(machines, app, ""); !slices.Equal(names, []string{machine}) {
			return errors.Join(err, fmt.Errorf("app %s is on %v", app, names))
		}
		return nil
	})
}

// deployOrders deploys the Node app with PostgreSQL and Redis as plain services. It returns one site whose visitors
// send forms, and one whose visitors keep a WebSocket open.
func deployOrders(l *Lab) []*site {
	l.t.Helper()
	importImage(l, "node.tar", "node:18", `["node"]`)
	postgres, err := os.ReadFile(cached("docker/postgres"))
	must.NoError(l.t, err)
	files := filesOf(l, "testdata/orders")
	files[".env"] = "POSTGRES=" + string(postgres)
	upIn(l, "orders", files)

	forms := notes(urlOf("orders"))
	// The requests go to both instances, so this fails if one of them hangs.
	check := func(l *Lab) error {
		for range 10 {
			if _, err := l.Get(string(forms) + "?list"); err != nil {
				return err
			}
		}
		return nil
	}
	l.Until(time.Minute, func() error { return check(l) })
	return []*site{
		{Ledger: NewLedger(forms, l.Dial), project: "orders", pause: 5 * pace, check: check},
		{Ledger: NewLedger(&sockets{notes: forms}, l.Dial), project: "orders", pause: 5 * pace, check: check},
	}
}

// sockets writes records as messages, which the app confirms by sending them back.
type sockets struct {
	notes
	open sync.Map // each client's WebSocket, until it fails
}

func (s *sockets) Write(ctx context.Context, client *http.Client, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := s.take(ctx, client)
	if err != nil {
		return err
	}
	if err := echo(ctx, conn, name); err != nil {
		_ = conn.CloseNow() // It has failed already.
		return err
	}
	s.open.Store(client, conn)
	return nil
}

func (s *sockets) take(ctx context.Context, client *http.Client) (*websocket.Conn, error) {
	if conn, found := s.open.LoadAndDelete(client); found {
		return conn.(*websocket.Conn), nil
	}
	address := strings.Replace(string(s.notes), "http", "ws", 1)
	conn, _, err := websocket.Dial(ctx, address, &websocket.DialOptions{HTTPClient: client})
	return conn, err
}

func echo(ctx context.Context, conn *websocket.Conn, message string) error {
	if err := conn.Write(ctx, websocket.MessageText, []byte(message)); err != nil {
		return err
	}
	_, answer, err := conn.Read(ctx)
	if err == nil && string(answer) != message {
		err = fmt.Errorf("the app has answered %q", answer)
	}
	return err
}
