package drain

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unicode/utf8"

	"waypoint/api/clusterpb"
	"waypoint/api/logspb"
	"waypoint/internal/need"
	"waypoint/internal/wait"
	"waypoint/test/loopback"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

const rsyslogConfig = `
global(workDirectory="DIR" defaultNetstreamDriverCAFile="DIR/ca" defaultNetstreamDriverCertFile="DIR/cert" defaultNetstreamDriverKeyFile="DIR/key")
module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
module(load="mmpstrucdata")
template(name="fields" type="string" string="%pri-text% %timereported:::date-rfc3339% %hostname% %app-name% %procid% %msgid% %$!rfc5424-sd% | %msg%\n")
ruleset(name="apps") {
	action(type="mmpstrucdata")
	action(type="omfile" file="DIR/out" template="fields")
}
input(type="imtcp" address="HOST" port="PORT" ruleset="apps")
action(type="omfile" file="DIR/own")
`

// rsyslog is the real program, listening with TLS.
type rsyslog struct {
	t            *testing.T
	dir, address string
	stop         func()
}

// startRsyslog starts it with more settings before the usual ones.
func startRsyslog(t *testing.T, settings string) *rsyslog {
	free, err := net.Listen("tcp", loopback.AnyPort())
	must.NoError(t, err)
	must.NoError(t, free.Close())
	host, port, _ := net.SplitHostPort(free.Addr().String())
	dir, ca := t.TempDir(), testcert.NewCA(t)
	cert, key := testcert.PEM(t, ca.Issue(t, host))
	config := strings.NewReplacer("DIR", dir, "HOST", host, "PORT", port).Replace(settings + rsyslogConfig)
	for name, text := range map[string]string{"ca": ca.PEM(), "cert": string(cert), "key": string(key), "conf": config} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	r := &rsyslog{t: t, dir: dir, address: free.Addr().String()}
	r.run()
	return r
}

func (r *rsyslog) run() {
	const program = "/usr/sbin/rsyslogd"
	need.Programs(r.t, program)
	cmd := exec.Command(program, "-n", "-f", r.dir+"/conf", "-i", r.dir+"/pid")
	cmd.Stderr = r.t.Output()
	must.NoError(r.t, cmd.Start())
	r.stop = sync.OnceFunc(func() { _ = cmd.Process.Signal(syscall.SIGTERM); _ = cmd.Wait() })
	r.t.Cleanup(r.stop)
	// It first generates Diffie-Hellman parameters, which takes a random time.
	wait.For(r.t, 3*time.Minute, "rsyslog to listen", func() bool {
		conn, err := net.Dial("tcp", r.address)
		return err == nil && conn.Close() == nil
	})
}

// url returns that of a drain which it accepts.
func (r *rsyslog) url() string {
	return fmt.Sprintf("tls://%s?ca=%s/ca&cert=%[2]s/cert&key=%[2]s/key", r.address, r.dir)
}

// writtenUpTo returns its lines once the last one ends with a text.
func (r *rsyslog) writtenUpTo(end string) []string {
	var text []byte
	wait.For(r.t, patience, "rsyslog to write", func() bool {
		text, _ = os.ReadFile(r.dir + "/out")
		return strings.HasSuffix(string(text), end+"\n")
	})
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

func TestRsyslogGetsEachLineOnceByTLS(t *testing.T) {
	t.Parallel()
	r := startRsyslog(t, "")
	n := start(t, Syslog, r.url(), func(cfg *Config) { cfg.NodeName = `n"1]` })
	n.writeEachKind()
	r.writtenUpTo("192.0.2.7")

	stranger := start(t, Syslog, "tls://"+r.address, nil)
	stranger.write(1, "to a server that it does not trust")
	stranger.await("the refusal", func(s *clusterpb.LogDrainStatus) bool { return strings.Contains(s.GetError(), "unknown authority") })
	stranger.stop()

	r.stop()
	r.run()
	n.write(3, "after a restart")
	const begin, labels = "user.info 2027-01-15T08:00:00.123456Z shop web I ", ` { "waypoint@32473": { "project": "shop", "app": "web", "workspace": "default", "deployment": "v3", "node": "n\"1]"`
	equal(t, r.writtenUpTo("after a restart"),
		begin+"stdout"+labels+`, "instance": "I" } } | "ü`+"\uFFFD#0125 <1>",
		begin+"stderr"+labels+`, "instance": "I", "partial": "true" } } | begun`,
		begin+"edge"+labels+` } } | GET /cart 200 0s 0 B 192.0.2.7`,
		begin+"stdout"+labels+`, "instance": "I" } } | after a restart`)
}

func TestRsyslogGetsAllOfALongLine(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("\tat Größe.main(€) ", 1200)
	for name, tt := range map[string]struct {
		settings, option string
		inParts          bool
	}{
		"its default limit": {inParts: true},
		"a higher limit":    {settings: `global(maxMessageSize="64k")`, option: "&size=65000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRsyslog(t, tt.settings)
			start(t, Syslog, r.url()+tt.option, nil).write(1, long, "next")
			messages := r.writtenUpTo("| next")
			messages = messages[:len(messages)-1]
			var joined string
			for i, message := range messages {
				fields, text, _ := strings.Cut(message, " | ")
				joined += text
				if partial := strings.Contains(fields, `"partial": "true"`); !strings.Contains(fields, " shop web I stdout ") || partial != (i < len(messages)-1) {
					t.Errorf("message %d of %d has the fields %.200q", i+1, len(messages), fields)
				}
			}
			if want := strings.ReplaceAll(long, "\t", "#011"); joined != want || tt.inParts != (len(messages) > 1) {
				t.Errorf("%d messages have %d of %d bytes", len(messages), len(joined), len(want))
			}
		})
	}
}

func TestSyslogMessagesFitAndAddUpToTheLine(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	characters := []rune("ab \t\x1bü€🙂")
	for range 200 {
		text := make([]rune, random.IntN(5000))
		for i := range text {
			text[i] = characters[random.IntN(len(characters))]
		}
		size := minSyslogSize + random.IntN(3000)
		sender := &syslogSender{target: &Target{syslogSize: size}, node: "n1"}
		line := record{instance(), &logspb.Line{Partial: random.IntN(2) == 0}, string(text)}
		var joined string
		for frames := string(sender.appendFrames(nil, line)); frames != ""; {
			var length int
			_, err := fmt.Sscan(frames, &length)
			must.NoError(t, err)
			_, frames, _ = strings.Cut(frames, " ")
			message := frames[:length]
			frames = frames[length:]
			header, part, _ := strings.Cut(message, "] ")
			joined += part
			escaped := strings.NewReplacer("\t", "#011", "\x1b", "#033").Replace(message)
			if len(escaped) > size || !utf8.ValidString(part) || strings.Contains(header, "partial") != (frames != "" || line.line.GetPartial()) {
				t.Fatalf("with a limit of %d, a message has %d bytes: %q", size, len(escaped), message)
			}
		}
		if joined != line.text {
			t.Fatalf("got %q, want %q", joined, line.text)
		}
	}
}
