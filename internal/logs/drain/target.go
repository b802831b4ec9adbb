package drain

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
)

// The kinds of targets, which are also the names of drains.
const (
	Loki   = "loki"
	OTLP   = "otlp"
	Syslog = "syslog"
)

// Target says where a drain sends lines, and which lines it sends.
type Target struct {
	kind     string
	url      *url.URL // without the options
	header   http.Header
	tls      *tls.Config
	projects []string // none: all
	source   string   // "app", "edge", or "" for both

	syslogSize int // the most bytes of a message
}

// Parse reads the URL of a target of some kind, and the files that its options name. Errors quote no part of it
// that may be secret.
func Parse(kind, text string) (*Target, error) {
	schemes, example := []string{"http", "https"}, "https://logs.example.com"
	if kind == Syslog {
		schemes, example = []string{"tls", "tcp"}, "tls://logs.example.com:6514"
	}
	u, err := url.Parse(text)
	if err != nil || !slices.Contains(schemes, u.Scheme) || u.Hostname() == "" || u.Fragment != "" {
		return nil, fmt.Errorf("use a URL with %s, such as %s, and percent-encode special characters",
			strings.Join(schemes, " or "), example)
	}
	t := &Target{
		kind:       kind,
		url:        u,
		header:     http.Header{},
		tls:        &tls.Config{MinVersion: tls.VersionTLS12},
		syslogSize: defaultSyslogSize,
	}
	files := map[string]string{}
	for option := range strings.FieldsFuncSeq(u.RawQuery, func(r rune) bool { return r == '&' }) {
		name, value, _ := strings.Cut(option, "=")
		if value, err = url.PathUnescape(value); err != nil { // "+" stays, as in base64
			return nil, errors.New(`an option has an invalid escape: write "%" as "%25"`)
		}
		if err := t.setOption(name, value, files); err != nil {
			return nil, err
		}
	}
	u.RawQuery, u.ForceQuery = "", false
	switch {
	case kind == Syslog && (u.User != nil || len(t.header) > 0):
		return nil, errors.New("syslog has neither passwords nor headers: use the options cert and key")
	case len(files) > 0 && u.Scheme != "https" && u.Scheme != "tls":
		return nil, errors.New("the options ca, cert and key need a URL with TLS")
	}
	return t, t.loadFiles(files)
}

func (t *Target) setOption(name, value string, files map[string]string) error {
	switch name {
	case "ca", "cert", "key":
		files[name] = value
	case "project":
		t.projects = append(t.projects, value)
	case "source":
		t.source = value
		if value != "app" && value != "edge" {
			return errors.New("the option source must be app or edge")
		}
	case "header":
		name, value, ok := strings.Cut(value, ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return errors.New("write the option header as header=NAME:VALUE")
		}
		t.header.Add(name, strings.TrimSpace(value))
	case "size":
		if t.kind != Syslog {
			return errors.New("the option size is only for syslog")
		}
		size, err := strconv.Atoi(value)
		if err != nil || size < minSyslogSize {
			return fmt.Errorf("the option size must be a number of bytes, at least %d", minSyslogSize)
		}
		t.syslogSize = size
	default:
		return errors.New("the URL has an unknown option: use header, ca, cert, key, project, source or size")
	}
	return nil
}

func (t *Target) loadFiles(files map[string]string) error {
	if path, ok := files["ca"]; ok {
		pem, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("the option ca: %w", err)
		}
		t.tls.RootCAs = x509.NewCertPool()
		if !t.tls.RootCAs.AppendCertsFromPEM(pem) {
			return fmt.Errorf("the option ca: %s has no certificate in PEM", path)
		}
	}
	if files["cert"] == "" && files["key"] == "" {
		return nil
	}
	// The certificate is loaded for each connection, because it may have been renewed.
	load := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(files["cert"], files["key"])
		return &pair, err
	}
	if _, err := load(nil); err != nil {
		return fmt.Errorf("the options cert and key need a file each: %w", err)
	}
	t.tls.GetClientCertificate = load
	return nil
}

// wants reports whether the lines of a sequence go to the target.
func (t *Target) wants(s *loghistorypb.Sequence) bool {
	wantsProject := len(t.projects) == 0 || slices.Contains(t.projects, s.GetApp().GetProject())
	wantsSource := t.source == "" || (t.source == "edge") == isRequests(s)
	return wantsProject && wantsSource
}

// sender speaks the protocol of a target. It is for one goroutine.
type sender interface {
	// send returns how many of the lines the target has rejected for good, and why. If it returns an error and no
	// rejected lines, all lines are to be sent again.
	send(ctx context.Context, lines []record) (rejected int, err error)
	close()
}

func (t *Target) newSender(node string) sender {
	switch t.kind {
	case Loki:
		return newHTTPSender(t, "/loki/api/v1/push", lokiFormat{node})
	case OTLP:
		return newHTTPSender(t, "/v1/logs", otlpFormat{node})
	}
	return &syslogSender{target: t, node: node}
}

// record is a line on its way to a target.
type record struct {
	sequence *loghistorypb.Sequence
	line     *logspb.Line
	text     string // valid UTF-8
}

func isRequests(s *loghistorypb.Sequence) bool { return s.GetNode() != "" }

// source names where the line is from. An instance cannot pass its lines off as requests.
func (r record) source() string {
	switch {
	case isRequests(r.sequence):
		return "edge"
	case r.line.GetSource() == logspb.Source_SOURCE_STDERR:
		return "stderr"
	case r.line.GetSource() == logspb.Source_SOURCE_ENTRYPOINT:
		return "entrypoint"
	}
	return "stdout"
}

// label is a name with a value.
type label struct{ name, value string }

// labels describes a sequence whose lines a node has received.
func labels(s *loghistorypb.Sequence, node string) []label {
	ref := s.GetApp()
	list := []label{
		{"project", ref.GetProject()}, {"app", ref.GetApp()}, {"workspace", ref.GetWorkspace()},
		{"deployment", fmt.Sprintf("v%d", s.GetDeploymentSequence())}, {"node", node},
	}
	if !isRequests(s) {
		list = append(list, label{"instance", s.GetId()})
	}
	return list
}

// grouped returns the lines of each key together, in their order.
func grouped[K comparable](lines []record, key func(record) K) (groups [][]record) {
	index := map[K]int{}
	for _, r := range lines {
		i, ok := index[key(r)]
		if !ok {
			i = len(groups)
			index[key(r)] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}
