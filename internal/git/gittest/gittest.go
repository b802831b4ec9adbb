// Package gittest provides tests with Git repositories and with servers for them, by HTTP and
// SSH on loopback. The servers are the real ones: git http-backend and git upload-pack, with stand-ins
// for Azure DevOps and the API of Git LFS. Only tests may import it.
package gittest

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
)

// Repository is a repository with a working tree. Its servers offer it and its siblings.
type Repository struct {
	Dir  string
	root string
	t    testing.TB
}

// New returns an empty repository "repo.git" with the branch "main". The options are for git init.
func New(t testing.TB, options ...string) *Repository {
	t.Helper()
	return create(t, t.TempDir(), "repo.git", options)
}

// Sibling returns another empty repository on the same servers.
func (r *Repository) Sibling(name string, options ...string) *Repository {
	r.t.Helper()
	return create(r.t, r.root, name, options)
}

func create(t testing.TB, root, name string, options []string) *Repository {
	t.Helper()
	r := &Repository{Dir: filepath.Join(root, name), root: root, t: t}
	if err := os.Mkdir(r.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	r.Git(append([]string{"init", "-q", "-b", "main"}, options...)...)
	for name, value := range map[string]string{
		"user.name":                 "test",
		"user.email":                "test@example.com",
		"uploadpack.allowFilter":    "true",
		"receive.denyCurrentBranch": "ignore",
	} {
		r.Git("config", name, value)
	}
	return r
}

// Git runs git in the working tree and returns what it prints.
func (r *Repository) Git(args ...string) string {
	r.t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = r.Dir
	cmd.Env = append(os.Environ(),
		"GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=/dev/null", "GIT_ALLOW_PROTOCOL=file:http")
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Commit writes files and returns the commit with them.
func (r *Repository) Commit(files map[string]string) (hash string) {
	r.t.Helper()
	for name, content := range files {
		path := filepath.Join(r.Dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err == nil {
			err = os.WriteFile(path, []byte(content), 0o600)
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}
	r.Git("add", "-A")
	r.Git("commit", "-q", "--allow-empty", "-m", "change")
	return r.Git("rev-parse", "HEAD")
}

// HTTP serves the repository until the test ends. If user is not empty, only that user has access. If seen is not
// nil, it is called with each request.
func (r *Repository) HTTP(user, password string, seen func(*http.Request)) (url string) {
	r.t.Helper()
	return r.serve(r.handler(user, password, seen))
}

// WithoutV2 as the last argument of HTTP makes a server that does not know protocol version 2.
func WithoutV2(req *http.Request) { req.Header.Del("Git-Protocol") }

// Azure serves the repository like Azure DevOps: to any user with the token, without protocol
// version 2, and with status 400 for requests of clients without the feature multi_ack.
func (r *Repository) Azure(token string) (url string) {
	r.t.Helper()
	next := r.handler("any", token, WithoutV2)
	return r.serve(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if err != nil || req.Method == http.MethodPost && !bytes.Contains(body, []byte("multi_ack")) {
			http.Error(w, "TF401041: The Git protocol sent is not as expected", http.StatusBadRequest)
			return
		}
		_, password, _ := req.BasicAuth()
		req.SetBasicAuth("any", password)
		req.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, req)
	}))
}

func (r *Repository) serve(handler http.Handler) (url string) {
	server := httptest.NewServer(handler)
	r.t.Cleanup(server.Close)
	return server.URL + "/" + filepath.Base(r.Dir)
}

func (r *Repository) handler(user, password string, seen func(*http.Request)) http.Handler {
	r.t.Helper()
	backend := &cgi.Handler{
		Path: filepath.Join(r.Git("--exec-path"), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + r.root, "GIT_HTTP_EXPORT_ALL=1"}, Stderr: io.Discard,
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if seen != nil {
			seen(req)
		}
		gotUser, gotPassword, _ := req.BasicAuth()
		if user != "" && (gotUser != user || gotPassword != password) {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		if !r.serveLFS(w, req) {
			backend.ServeHTTP(w, req)
		}
	})
}

// Key returns a private key for SSH in PEM.
func Key(t testing.TB) string {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(key, "test")
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(block))
}

func signer(t testing.TB, key string) ssh.Signer {
	t.Helper()
	s, err := ssh.ParsePrivateKey([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// SSH serves the repository until the test ends, to the holder of a private key. With v2, it
// lets clients choose a version of Git's protocol.
func (r *Repository) SSH(clientKey string, v2 bool) (url, hostKey string) {
	r.t.Helper()
	host := signer(r.t, Key(r.t))
	client := signer(r.t, clientKey)
	checkKey := func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		if string(key.Marshal()) != string(client.PublicKey().Marshal()) {
			return nil, os.ErrPermission
		}
		return &ssh.Permissions{}, nil
	}
	config := &ssh.ServerConfig{PublicKeyCallback: checkKey}
	config.AddHostKey(host)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { r.serveSSH(conn, config, v2) })
		}
	})
	r.t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	url = "ssh://git@" + listener.Addr().String() + filepath.ToSlash(r.Dir)
	hostKey = strings.TrimSpace(string(ssh.MarshalAuthorizedKey(host.PublicKey())))
	return url, hostKey
}

func (r *Repository) serveSSH(raw net.Conn, config *ssh.ServerConfig, v2 bool) {
	defer raw.Close()
	_, channels, requests, err := ssh.NewServerConn(raw, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(requests)
	for opening := range channels {
		channel, requests, err := opening.Accept()
		if err != nil {
			return
		}
		r.serveChannel(channel, requests, v2)
	}
}

// serveChannel runs the first command.
func (r *Repository) serveChannel(channel ssh.Channel, requests <-chan *ssh.Request, v2 bool) {
	defer channel.Close()
	var environ []string
	for request := range requests {
		switch request.Type {
		case "env":
			var pair struct{ Name, Value string }
			ok := v2 && ssh.Unmarshal(request.Payload, &pair) == nil && pair.Name == "GIT_PROTOCOL"
			if ok {
				environ = append(environ, pair.Name+"="+pair.Value)
			}
			_ = request.Reply(ok, nil)
		case "exec":
			var command struct{ Text string }
			_ = ssh.Unmarshal(request.Payload, &command)
			cmd := exec.Command("sh", "-c", "git "+strings.TrimPrefix(command.Text, "git-"))
			if strings.HasPrefix(command.Text, "git-lfs-authenticate ") {
				cmd = exec.Command("echo", r.lfsLogin())
			} else if !strings.HasPrefix(command.Text, "git-upload-pack '") {
				_ = request.Reply(false, nil)
				return
			}
			_ = request.Reply(true, nil)
			cmd.Env = append(os.Environ(), environ...)
			cmd.Stdout = channel
			cmd.Stderr = channel.Stderr()
			if stdin, err := cmd.StdinPipe(); err == nil { // with cmd.Stdin, Run would wait for the client
				go func() {
					_, _ = io.Copy(stdin, channel)
					stdin.Close()
				}()
			}
			status := struct{ Code uint32 }{}
			if cmd.Run() != nil {
				status.Code = 1
			}
			_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(&status))
			return
		default:
			_ = request.Reply(false, nil)
		}
	}
}
