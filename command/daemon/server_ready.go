package daemon

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/atomicfile"
)

// userTokenFile is the name of the file in the data directory that holds the first user token of a new cluster.
const userTokenFile = "admin.token"

// saveUserToken writes the first user token to a file, so that it is neither in a log
// nor in the history of a shell. It returns the path, which is empty if the node has not
// made a new cluster.
func saveUserToken(token, dataDir string) (path string, err error) {
	if token == "" {
		return "", nil
	}
	path = filepath.Join(dataDir, userTokenFile)
	if err := atomicfile.Write(path, []byte(token+"\n"), 0o600); err != nil {
		return "", fmt.Errorf(`save the first user token: %w; `+
			`start the node again, then run "waypoint operator token recover -data-dir=%s"`, err, dataDir)
	}
	return path, nil
}

// loginCommandFor returns the command that logs in with the token in a file.
func loginCommandFor(info agent.Info, tokenFile string) string {
	return fmt.Sprintf("waypoint login -addr=%s -ca=%s -token=@%s", info.Addr, info.CAFingerprint, tokenFile)
}

// nodeOutput is the output of "server run -json".
type nodeOutput struct {
	NodeID        string `json:"nodeId"`
	Name          string `json:"name"`
	Addr          string `json:"addr"`
	HTTPAddr      string `json:"httpAddr,omitempty"`
	HTTPProblem   string `json:"httpProblem,omitempty"`
	ClusterID     string `json:"clusterId"`
	URLAddr       string `json:"urlAddr,omitempty"`
	URLProblem    string `json:"urlProblem,omitempty"`
	DNSAddr       string `json:"dnsAddr,omitempty"`
	CAFingerprint string `json:"caFingerprint"`
	UserTokenFile string `json:"userTokenFile,omitempty"`
}

// showNode tells the user that the node is ready, and how to reach it. tokenFile is empty unless the cluster is new.
func showNode(env *cli.Env, info agent.Info, dataDir, tokenFile string, asJSON bool) error {
	if asJSON {
		return output.Value(env.Stdout, nodeOutput{
			NodeID:        info.NodeID,
			Name:          info.Name,
			Addr:          info.Addr,
			HTTPAddr:      info.HTTPAddr,
			HTTPProblem:   info.HTTPProblem,
			ClusterID:     info.ClusterID,
			URLAddr:       info.URLAddr,
			URLProblem:    info.URLProblem,
			DNSAddr:       info.DNSAddr,
			CAFingerprint: info.CAFingerprint,
			UserTokenFile: tokenFile,
		})
	}
	style := env.Style(env.Stdout)
	fmt.Fprintf(env.Stdout, "%s\n\n", style.Bold("Node "+info.Name+" is ready."))
	fields := &output.Fields{}
	fields.Add("Node", info.NodeID)
	fields.Add("Address", info.Addr)
	switch {
	case info.URLAddr != "":
		fields.Add("URLs", "http://"+info.URLAddr)
	case info.URLProblem != "":
		fields.Add("URLs", "off: "+info.URLProblem+"; see -url-addr")
	}
	if info.DNSAddr != "" {
		fields.Add("DNS", info.DNSAddr)
	}
	switch {
	case info.HTTPAddr != "":
		fields.Add("HTTPS", "https://"+info.HTTPAddr)
	case info.HTTPProblem != "":
		fields.Add("HTTPS", "off: "+info.HTTPProblem+"; see -http-addr")
	}
	fields.Add("Cluster", info.ClusterID)
	fields.Add("CA", info.CAFingerprint)
	fields.Add("Data", dataDir)
	if err := fields.Write(env.Stdout, "  "); err != nil {
		return err
	}
	if tokenFile != "" {
		showFirstLogin(env.Stdout, info, dataDir, tokenFile)
	}
	_, err := fmt.Fprintf(env.Stdout, "\nPress Ctrl-C to stop this node.\n")
	return err
}

// logNode is used instead of showNode under systemd, where the output goes to a log.
func logNode(logger hclog.Logger, info agent.Info, tokenFile string) {
	logger.Info("the node is ready",
		"name", info.Name, "node", info.NodeID, "addr", info.Addr, "cluster", info.ClusterID, "ca", info.CAFingerprint)
	if tokenFile != "" {
		logger.Info("this is a new cluster: log in on this host, then delete the file with the token",
			"command", loginCommandFor(info, tokenFile))
	}
}

// showFirstLogin prints the next steps for a new cluster.
func showFirstLogin(w io.Writer, info agent.Info, dataDir, tokenFile string) {
	fmt.Fprintf(w, `
This is a new cluster. Log in from another terminal, then delete the file with
the token:

  %s
  rm %s

Then add nodes. A token adds one, or as many as -uses says. -name defaults to the host name:

  waypoint server join-token
  waypoint server run -join-token=TOKEN -data-dir=DIR -name=NAME

Back up %s.
It encrypts all secrets of the cluster.
`, loginCommandFor(info, tokenFile), tokenFile, filepath.Join(dataDir, "root.keyring"))
}
