//go:build hosts

package hosts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/testcert"
)

const (
	// dnsProviderAddr is that of the name server of example.com, a second address of the laptop.
	dnsProviderAddr = network + "253"
	acmeDirectory   = "https://" + LaptopAddr + ":14000/dir"
	acmeRoot        = "https://" + LaptopAddr + ":15000/roots/0"
)

// world is what the reader of the tutorial has beside the machines: a DNS provider, an ACME server and a bucket.
// All of them run on the laptop.
type world struct {
	*Lab
	store    *s3.Store
	trusted  string    // the path of the authorities that the laptop trusts
	acmeCA   string    // the authority of the ACME server's own certificate
	records  []string  // the reader's lines in the zone of example.com
	provider *exec.Cmd // the name server of that zone
}

func startWorld(t *testing.T) *world { return worldAround(Start(t, Empty)) }

// worldAround starts a world for the machines that a lab has.
func worldAround(l *Lab) *world {
	w := &world{Lab: l}
	w.store = s3.Serve(l.t, w.Listen())
	w.startDNSProvider()
	w.startACME()
	return w
}

// write writes a file of the lab, and returns its path.
func (w *world) write(name, content string) string {
	w.t.Helper()
	path := filepath.Join(w.dir, name)
	must.NoError(w.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// serve runs a program on the laptop until the test ends.
func (w *world) serve(command ...string) *exec.Cmd {
	w.t.Helper()
	cmd := w.Laptop(command...)
	must.NoError(w.t, cmd.Start())
	w.t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test's context has killed it.
	return cmd
}

// startDNSProvider makes the laptop's resolver find the machines only through the records that the reader creates.
func (w *world) startDNSProvider() {
	w.t.Helper()
	config := fmt.Sprintf(`server:
		interface: %s
		access-control: %s0/24 allow
		username: ""
		chroot: ""
		pidfile: ""
		module-config: "iterator"
	auth-zone:
		name: "example.com"
		zonefile: %q
	`, dnsProviderAddr, network, w.writeZone())
	_, err := Output(w.Laptop("ip", "address", "add", dnsProviderAddr+"/24", "dev", "lan"))
	must.NoError(w.t, err)
	w.provider = w.serve("unbound", "-d", "-c", w.write("provider.conf", config))

	resolver, err := os.ReadFile(filepath.Join(w.dir, "unbound.conf"))
	must.NoError(w.t, err)
	general, _, _ := strings.Cut(string(resolver), "stub-zone:")
	general = strings.ReplaceAll(general, Domain, "example.com")
	w.write("unbound.conf", general+"stub-zone:\n name: example.com\n stub-addr: "+dnsProviderAddr+"\n")
	_, err = Output(w.Laptop("sh", "-c", `kill -HUP "$(cat "$0")"`, filepath.Join(w.dir, "laptop.pid")))
	must.NoError(w.t, err)
}

// writeZone writes the zone of example.com, and returns the file's path. Missing names are cached for one second.
func (w *world) writeZone() string {
	return w.write("example.com.zone", `$TTL 60
example.com. SOA ns.example.com. admin.example.com. 1 60 60 60 1
example.com. NS ns.example.com.
ns.example.com. A `+dnsProviderAddr+"\n"+strings.Join(w.records, ""))
}

// createRecord creates a record at the DNS provider.
func (w *world) createRecord(name, kind, value string) {
	w.t.Helper()
	w.records = append(w.records, fmt.Sprintf("%s. %s %s\n", name, kind, value))
	w.writeZone()
}

// publishRecords makes the DNS provider answer with the records that were created.
func (w *world) publishRecords() { must.NoError(w.t, w.provider.Process.Signal(syscall.SIGHUP)) }

// startACME runs the ACME server Pebble. The machines trust its own certificate, and the laptop those that it issues.
// Its environment gets further variables.
func (w *world) startACME(env ...string) {
	w.t.Helper()
	pebble := filepath.Join(w.dir, "pebble")
	build := exec.CommandContext(w.t.Context(), "go", "build", "-o", pebble, "github.com/letsencrypt/pebble/v2/cmd/pebble")
	build.Env = append(os.Environ(), "CGO_ENABLED=1") // Only a dynamically linked program can preload a library.
	_, err := Output(build)
	must.NoError(w.t, err)
	ca := testcert.NewLastingCA(w.t)
	cert, key := testcert.PEM(w.t, ca.Issue(w.t, LaptopAddr))
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress":           LaptopAddr + ":14000",
		"managementListenAddress": LaptopAddr + ":15000",
		"certificate":             w.write("pebble.pem", string(cert)),
		"privateKey":              w.write("pebble.key", string(key)),
		"keyAlgorithm":            "ecdsa",
		"httpPort":                80,
		"tlsPort":                 443,
	}})
	must.NoError(w.t, err)
	command := []string{pebble, "-config", w.write("pebble.json", string(config)), "-dnsserver", LaptopAddr + ":53"}
	w.serve(slices.Concat([]string{"env", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}, env, command)...)

	w.acmeCA = ca.PEM()
	w.trustACME(w.Machines...)
	own := w.write("pebble-ca.pem", ca.PEM())
	w.trusted = filepath.Join(w.dir, "trusted.pem")
	w.Until(time.Minute, func() error {
		_, err := Output(w.Laptop("curl", "--fail", "--cacert", own, "--output", w.trusted, acmeRoot))
		return err
	})
}

// trustACME makes machines trust the ACME server's own certificate.
func (w *world) trustACME(machines ...*Machine) {
	w.t.Helper()
	for _, m := range machines {
		trust := m.Command("mkdir -p /etc/ssl/certs && cat >/etc/ssl/certs/pebble.pem && sync")
		trust.Stdin = strings.NewReader(w.acmeCA)
		_, err := Output(trust)
		must.NoError(w.t, err)
	}
}
