package redis

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"waypoint/database/supervisor"
)

// identity is what does not change while a member runs.
type identity struct {
	databaseID string
	name       string   // such as "cache-2"
	number     int      // the end of the name
	hosts      []string // of members 1 to 3, also if there are fewer
	port       int      // of Redis
	password   string   // of the user "member" in Redis, Sentinel and rsync
	proxyUser  string   // as whom the proxies check for the primary
}

func readIdentity(settings supervisor.Settings) (identity, error) {
	name := os.Getenv("MEMBER")
	number, err := strconv.Atoi(name[strings.LastIndexByte(name, '-')+1:])
	if err != nil || number < 1 || number > 3 {
		return identity{}, fmt.Errorf("the variable MEMBER must end with a number from 1 to 3, unlike %q", name)
	}
	port, err := settings.Int("port")
	return identity{
		databaseID: settings["id"],
		name:       name,
		number:     number,
		hosts:      strings.Fields(os.Getenv("MEMBER_HOSTS")),
		port:       port,
		password:   settings["replication_password"],
		proxyUser:  settings["proxy_user"],
	}, err
}

func (id identity) client(port int, timeout time.Duration) client {
	return client{port: port, password: id.password, timeout: timeout}
}

// redisConfig completes the configuration from the servers. The primary 0 means that this member is the primary.
func (id identity) redisConfig(common string, replicated bool, primary int) string {
	text := common + fmt.Sprintf("replica-announce-port %d\n", redisPorts+id.number)
	if replicated {
		text += "min-replicas-to-write 1\n"
	}
	if primary != 0 {
		text += fmt.Sprintf("replicaof 127.0.0.1 %d\n", redisPorts+primary)
	}
	return text
}

// forwarderConfig completes the configuration of the HAProxy through which this member reaches the others: see
// redisPorts.
func (id identity) forwarderConfig(common string) string {
	var text strings.Builder
	text.WriteString(common)
	fmt.Fprintf(&text, "listen own\n  bind :%d\n  server redis 127.0.0.1:%d\n", redisPorts+id.number, id.port)
	for _, peer := range peersOf(id.number) {
		for _, base := range []int{redisPorts, sentinelPorts, rsyncPorts} {
			// One check cuts all connections to a lost machine, which would hang otherwise.
			check := fmt.Sprintf("track to-%d/member", redisPorts+peer)
			if base == redisPorts {
				check = fmt.Sprintf("check port %d", sentinelPorts+peer)
			}
			fmt.Fprintf(&text, "listen to-%[1]d\n  bind 127.0.0.1:%[1]d\n", base+peer)
			fmt.Fprintf(&text, "  server member %s:%d resolvers engine %s\n", id.hosts[peer-1], base+peer, check)
		}
	}
	return text.String()
}

var (
	monitorLine = regexp.MustCompile(`(?m)^sentinel monitor db \S+ (\d+)`)
	epochLine   = regexp.MustCompile(`(?m)^sentinel (config|leader|current)-epoch .*`)
)

// sentinelConfig completes the configuration from the servers. It keeps what Sentinel has decided and voted for from
// the previous file, which Sentinel rewrites.
func (id identity) sentinelConfig(common, previous string) string {
	primaryPort := strconv.Itoa(redisPorts + 1)
	if match := monitorLine.FindStringSubmatch(previous); match != nil {
		primaryPort = match[1]
	}
	var text strings.Builder
	fmt.Fprintf(&text, "port %d\n", sentinelPorts+id.number)
	fmt.Fprintf(&text, "sentinel myid %s\n", id.sentinelID(id.number))
	fmt.Fprintf(&text, "sentinel monitor db 127.0.0.1 %s %d\n", primaryPort, quorum)
	text.WriteString(common)
	for _, line := range epochLine.FindAllString(previous, -1) {
		fmt.Fprintln(&text, line)
	}
	for number := 1; number <= 3; number++ {
		if strconv.Itoa(redisPorts+number) != primaryPort {
			fmt.Fprintf(&text, "sentinel known-replica db 127.0.0.1 %d\n", redisPorts+number)
		}
		if number != id.number {
			fmt.Fprintf(&text, "sentinel known-sentinel db 127.0.0.1 %d %s\n",
				sentinelPorts+number, id.sentinelID(number))
		}
	}
	return text.String()
}

// sentinelID follows from the member's number, because the Sentinels would count one with a new ID as a fourth voter.
// It must never change, also not the newline that release 0.2 has hashed.
func (id identity) sentinelID(number int) string {
	return fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "%s-%d\n", id.databaseID, number)))
}

// rsyncConfig lets the other members read this member's backups and state.
func (id identity) rsyncConfig(secretsFile string) string {
	return fmt.Sprintf(`port = %d
use chroot = no
reverse lookup = no
log file = /dev/null
auth users = member
secrets file = %s
[backups]
path = %s
[state]
path = %s
`, rsyncPorts+id.number, secretsFile, supervisor.BackupsDir, stateDir)
}

// The files that the supervisor writes for its programs.
const (
	redisFile     = supervisor.ConfigDir + "/running.conf"
	forwarderFile = supervisor.ConfigDir + "/haproxy.cfg"
	rsyncFile     = supervisor.ConfigDir + "/rsyncd.conf"
	sentinelFile  = supervisor.DataDir + "/sentinel.conf" // on the volume, because Sentinel records its votes in it
)

func (id identity) writeRedisConfig(replicated bool, primary int) error {
	common, err := os.ReadFile(supervisor.ConfigDir + "/redis.conf")
	if err != nil {
		return err
	}
	return writeFile(redisFile, id.redisConfig(string(common), replicated, primary))
}

// writeGroupConfigs writes the files of HAProxy, rsync and Sentinel.
func (id identity) writeGroupConfigs() error {
	if len(id.hosts) != 3 {
		return fmt.Errorf("the variable MEMBER_HOSTS must have three names, unlike %q", id.hosts)
	}
	forwarder, errForwarder := os.ReadFile(supervisor.ConfigDir + "/forwarder.cfg")
	sentinel, errSentinel := os.ReadFile(supervisor.ConfigDir + "/sentinel.conf")
	previous, errPrevious := os.ReadFile(sentinelFile)
	if errors.Is(errPrevious, os.ErrNotExist) {
		errPrevious = nil
	}
	if err := errors.Join(errForwarder, errSentinel, errPrevious); err != nil {
		return err
	}
	const secretsFile = supervisor.ConfigDir + "/rsyncd.secrets"
	const newSentinelFile = supervisor.DataDir + "/sentinel.new"
	err := errors.Join(
		writeFile(forwarderFile, id.forwarderConfig(string(forwarder))),
		writeFile(secretsFile, "member:"+id.password+"\n"),
		writeFile(rsyncFile, id.rsyncConfig(secretsFile)),
		writeFile(newSentinelFile, id.sentinelConfig(string(sentinel), string(previous))),
		syncPath(newSentinelFile),
	)
	if err != nil {
		return err
	}
	return os.Rename(newSentinelFile, sentinelFile)
}

func writeFile(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }
