package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"waypoint/database/supervisor"
)

const (
	// apiTimeout covers connecting, which hangs too as soon as the proxies' checks have filled the backlog.
	apiTimeout   = 3 * time.Second
	queryTimeout = 10 * time.Second
	maxAnswer    = 1 << 20 // bytes
)

// member observes and signals the Patroni and the PostgreSQL of this container.
type member struct {
	dataDir string
	// renewals is Patroni's watchdog device, a regular file. Patroni writes a byte to it after each renewal of its
	// lock, and after each round that its failsafe mode allows.
	renewals  string
	apiAddr   string
	transport *http.Transport
	queryEnv  []string // the environment of psql

	// Servers of release 0.2 send neither of these settings.
	supervisorPort int
	keyPrefix      string
}

func newMember(sessionOptions string) (*member, error) {
	settings, err := supervisor.ReadSettings()
	if err != nil {
		return nil, err
	}
	port, errPort := settings.Int("port")
	apiPort, errAPIPort := settings.Int("api_port")
	supervisorPort, _ := settings.Int("supervisor_port")
	dialer := &net.Dialer{Timeout: apiTimeout}
	return &member{
		dataDir:  supervisor.DataDir + "/postgres",
		renewals: supervisor.ConfigDir + "/renewals",
		apiAddr:  fmt.Sprint("127.0.0.1:", apiPort),
		// An idle connection would occupy a worker of the API.
		transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true},
		queryEnv: append(os.Environ(), "PGHOST=/tmp", fmt.Sprint("PGPORT=", port), "PGUSER=postgres",
			"PGDATABASE=postgres", "PGCONNECT_TIMEOUT=5", "PGOPTIONS="+sessionOptions),
		supervisorPort: supervisorPort,
		keyPrefix:      settings["key_prefix"],
	}, errors.Join(errPort, errAPIPort)
}

// isPrimary looks only at files, because it must work when PostgreSQL or Patroni does not answer.
func (m *member) isPrimary() bool {
	has := func(name string) bool { return supervisor.Exists(m.dataDir + "/" + name) }
	return has("postmaster.pid") && !has("standby.signal") && !has("recovery.signal")
}

// hasRenewed reports whether Patroni has renewed its lock since the last call.
func (m *member) hasRenewed() bool {
	file, err := os.Stat(m.renewals)
	return err == nil && file.Size() > 0 && os.Truncate(m.renewals, 0) == nil
}

// isOnlyMember reads the settings anew, because they name a new member before that one starts.
func isOnlyMember() bool {
	settings, err := supervisor.ReadSettings()
	return err == nil && len(strings.Fields(settings["members"])) == 1
}

func (m *member) patroniIsLive(ctx context.Context) bool {
	status, _, err := m.askPatroni(ctx, "/liveness")
	return err == nil && status == http.StatusOK
}

// lastContact returns nil if Patroni does not say when it has reached the servers.
func (m *member) lastContact(ctx context.Context) *contact {
	_, body, err := m.askPatroni(ctx, "/patroni")
	var answer struct {
		LastSeen *int64 `json:"dcs_last_seen"`
	}
	if err != nil || json.Unmarshal(body, &answer) != nil || answer.LastSeen == nil {
		return nil
	}
	return &contact{stamp: *answer.LastSeen, age: time.Since(time.Unix(*answer.LastSeen, 0))}
}

func (m *member) askPatroni(ctx context.Context, path string) (status int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.apiAddr+path, nil)
	if err != nil {
		return 0, nil, err
	}
	response, err := m.transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	return response.StatusCode, body, err
}

const syncReplicaExists = "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')"

func (m *member) hasSyncReplica(ctx context.Context) bool { return m.holds(ctx, syncReplicaExists) }

// lacksSyncReplica reports whether writes should wait for a replica, and there is none.
func (m *member) lacksSyncReplica(ctx context.Context) bool {
	return m.holds(ctx, "current_setting('synchronous_standby_names') <> '' AND NOT "+syncReplicaExists)
}

// holds reports whether PostgreSQL confirms a condition.
func (m *member) holds(ctx context.Context, condition string) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	psql := supervisor.Command(ctx, "psql", "--no-psqlrc", "--no-align", "--tuples-only", "--command=SELECT "+condition)
	psql.Env = m.queryEnv
	answer, err := psql.Output()
	return err == nil && strings.TrimSpace(string(answer)) == "t"
}

// stopPostgres asks for an immediate shutdown, if PostgreSQL runs.
func (m *member) stopPostgres() {
	text, _ := os.ReadFile(m.dataDir + "/postmaster.pid")
	firstLine, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(firstLine)
	// The file may be left from another container, where the number meant another process.
	if err == nil && pid > 1 && pid != os.Getpid() {
		_ = syscall.Kill(pid, syscall.SIGQUIT) // PostgreSQL may have ended already
	}
}
