package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/versionpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

// stranger is an environment without WAYPOINT_ variables.
func stranger(t *testing.T) (*clitest.Fixture, string) {
	t.Helper()
	w := newTestEnv(t)
	dir := t.TempDir()
	w.Environ = []string{"XDG_CONFIG_HOME=" + dir}
	w.Cluster.Answer("waypoint.auth.Auth/WhoAmI", &authpb.WhoAmIResponse{Kind: "user", Subject: "admin"})
	w.Cluster.Answer("waypoint.version.Version/Get", &versionpb.GetResponse{Servers: []string{"b:9701", "c:9701"}})
	w.Cluster.Answer("waypoint.auth.Auth/ListTokens", &authpb.ListTokensResponse{})
	return w, filepath.Join(dir, "waypoint", "contexts")
}

func TestLoginCreatesAndSelectsContext(t *testing.T) {
	w, dir := stranger(t)
	w.Prints("Logged in as user admin. Selected context \"prod\": a:9701, b:9701, c:9701\n",
		"login", "-addr=a:9701,b:9701", "-ca=sha256:aa", "-token=wp1_x", "-context=prod")
	raw, err := os.ReadFile(filepath.Join(dir, "prod.json"))
	must.NoError(t, err)
	var got map[string]any
	must.NoError(t, json.Unmarshal(raw, &got))
	want := map[string]any{"addrs": []any{"a:9701", "b:9701", "c:9701"}, "ca": "sha256:aa", "token": "wp1_x"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the context is %v, want %v", got, want)
	}
	w.Succeeds("token", "list")
	if got := w.Targets[len(w.Targets)-1]; !reflect.DeepEqual(got, cli.Target{Addrs: []string{"a:9701", "b:9701", "c:9701"}, CA: "sha256:aa", Token: "wp1_x"}) {
		t.Errorf("the next command talks to %+v", got)
	}
}

func TestLoginReadsTokenWithoutEcho(t *testing.T) {
	w, _ := stranger(t)
	w.Stdin = strings.NewReader("wp1_piped\n")
	w.Succeeds("login", "-addr=a:9701", "-ca=sha256:aa")
	if got := w.Targets[0].Token; got != "wp1_piped" {
		t.Errorf("from standard input: %q", got)
	}
	w.WriteFile("admin.token", "wp1_saved\n")
	w.Succeeds("login", "-addr=a:9701", "-ca=sha256:aa", "-token=@admin.token")
	if got := w.Targets[len(w.Targets)-1].Token; got != "wp1_saved" {
		t.Errorf("from a file: %q", got)
	}
	in := strings.NewReader("")
	w.Stdin, w.TTY.Streams, w.TTY.Secret = in, map[any]bool{in: true}, "wp1_typed"
	_, stderr := w.Succeeds("login", "-addr=a:9701", "-ca=sha256:aa")
	if got := w.Targets[len(w.Targets)-1].Token; got != "wp1_typed" || !strings.HasPrefix(stderr, "Token: \n") {
		t.Errorf("from the terminal: %q\n%s", got, stderr)
	}
	w.Stdin, w.TTY.Streams = strings.NewReader("\n"), nil
	w.Fails(cli.ExitUsage, "the token is missing", "login", "-addr=a:9701", "-ca=sha256:aa")
	w.Fails(cli.ExitUsage, "-ca is missing", "login", "-addr=a:9701", "-context=none")
	w.Fails(cli.ExitUsage, "-addr is missing", "login", "-context=none")
}

func TestLoginWithoutFlagsUpdatesSelectedContext(t *testing.T) {
	w, _ := stranger(t)
	w.Fails(cli.ExitUsage, "-addr is missing", "login")
	w.Succeeds("context", "create", "prod", "-addr=a:1", "-ca=sha256:aa", "-token=t1")
	w.Succeeds("context", "create", "test", "-addr=x:1", "-ca=sha256:ff", "-token=t2")
	w.Prints("Logged in as user admin. Selected context \"prod\": a:1, b:9701, c:9701\n", "login")
	w.Prints("Logged in as user admin. Selected context \"test\": x:1, b:9701, c:9701\n", "login", "-context=test", "-token=t3")
	w.Prints("Logged in as user admin. Selected context \"test\": x:1, b:9701, c:9701\n", "login", "-ca=sha256:ee")
	w.Succeeds("token", "list")
	want := cli.Target{Addrs: []string{"x:1", "b:9701", "c:9701"}, CA: "sha256:ee", Token: "t3"}
	if got := w.Targets[len(w.Targets)-1]; !reflect.DeepEqual(got, want) {
		t.Errorf("the next command talks to %+v, want %+v", got, want)
	}
}

func TestLoginAtNewAddressKeepsAuthorityAndToken(t *testing.T) {
	w, _ := stranger(t)
	w.Succeeds("context", "create", "prod", "-addr=old:1", "-ca=sha256:aa", "-token=t1")
	w.Prints("Logged in as user admin. Selected context \"prod\": new:1, b:9701, c:9701\n", "login", "-addr=new:1")
	w.Succeeds("token", "list")
	if got := w.Targets[len(w.Targets)-1]; got.CA != "sha256:aa" || got.Token != "t1" || got.Addrs[0] != "new:1" {
		t.Errorf("the next command talks to %+v", got)
	}
	// Another authority never gets the saved token.
	w.Fails(cli.ExitUsage, "the token is missing", "login", "-addr=other:1", "-ca=sha256:bb")
	w.Cluster.Refuse("waypoint.auth.Auth/WhoAmI", errs.Unavailable, "wrong certificate")
	w.Fails(cli.ExitFailure, "for another cluster, pass -ca and -context", "login", "-addr=other:1")
}

func TestRejectedTokenErrorNamesItsSource(t *testing.T) {
	w, _ := stranger(t)
	w.Cluster.Refuse("waypoint.auth.Auth/ListTokens", errs.Unauthenticated, "the token is revoked")
	w.Succeeds("context", "create", "prod", "-addr=a:1", "-ca=sha256:aa", "-token=t1")
	w.Fails(cli.ExitFailure, `list tokens: the token is revoked (the token is from context "prod"; replace it with "waypoint login -token=..." or "waypoint login -sso")`, "token", "list")
	w.Fails(cli.ExitFailure, "(the token is from -token)", "token", "list", "-token=t2")
	w.Environ = append(w.Environ, "WAYPOINT_SERVER_TOKEN=t3")
	w.Fails(cli.ExitFailure, "(the token is from WAYPOINT_SERVER_TOKEN)", "token", "list")
	w.Environ = []string{"WAYPOINT_SERVER_ADDR=a:1", "WAYPOINT_SERVER_CA=sha256:aa"}
	w.Fails(cli.ExitFailure, "(no token: ", "token", "list")
}

func TestNewProjectFileHasValidName(t *testing.T) {
	w, _ := stranger(t)
	w.Fails(cli.ExitUsage, "-name=Bad Name: a name must begin", "init", "-name=Bad Name")
	if _, err := os.Stat(filepath.Join(w.Dir, "waypoint.hcl")); !os.IsNotExist(err) {
		t.Errorf("a file was written: %v", err)
	}
	for folder, want := range map[string]string{"My App!": "my-app", "--": "app", "-" + strings.Repeat("x", 80): strings.Repeat("x", 64)} {
		if got := projectName(folder); got != want {
			t.Errorf("folder %q gives %q, want %q", folder, got, want)
		}
	}
}

func TestRejectedLoginCreatesNoContext(t *testing.T) {
	w, dir := stranger(t)
	w.Cluster.Refuse("waypoint.auth.Auth/WhoAmI", errs.Unauthenticated, "the token has expired")
	w.Fails(cli.ExitFailure, "log in: the cluster rejected the token: the token has expired", "login", "-addr=a:9701", "-ca=sha256:aa", "-token=wp1_x")
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("there is a folder of contexts: %v", err)
	}
	w.Fails(cli.ExitUsage, "invalid context name", "login", "-addr=a:9701", "-ca=sha256:aa", "-token=x", "-context=a/b")
}

func TestFlagsOverrideEnvironmentOverridesContext(t *testing.T) {
	w, _ := stranger(t)
	w.Succeeds("context", "create", "one", "-addr=one:1", "-ca=sha256:11", "-token=t1")
	w.Succeeds("context", "create", "two", "-addr=two:1,two:2", "-ca=sha256:22", "-token=t2")
	one := cli.Target{Addrs: []string{"one:1"}, CA: "sha256:11", Token: "t1"}
	two := cli.Target{Addrs: []string{"two:1", "two:2"}, CA: "sha256:22", Token: "t2"}
	for _, c := range []struct {
		environ, args string
		want          cli.Target
	}{
		{"", "", one},
		{"", "-context=two", two},
		{"WAYPOINT_CONTEXT=two", "", two},
		{"WAYPOINT_CONTEXT=two", "-context=one", one},
		{"WAYPOINT_SERVER_TOKEN=env", "", cli.Target{Addrs: one.Addrs, CA: one.CA, Token: "env"}},
		{"WAYPOINT_SERVER_TOKEN=env", "-token=flag", cli.Target{Addrs: one.Addrs, CA: one.CA, Token: "flag"}},
		{"WAYPOINT_SERVER_TOKEN=env", "-context=two", two},
		{"WAYPOINT_SERVER_ADDR=e:1,e:2 WAYPOINT_SERVER_CA=sha256:ee", "", cli.Target{Addrs: []string{"e:1", "e:2"}, CA: "sha256:ee", Token: "t1"}},
		{"WAYPOINT_SERVER_ADDR=e:1", "-addr=f:1 -ca=sha256:ff", cli.Target{Addrs: []string{"f:1"}, CA: "sha256:ff", Token: "t1"}},
	} {
		w.Environ = append(w.Environ[:1:1], strings.Fields(c.environ)...)
		if code, _, stderr := w.Run(append([]string{"token", "list"}, strings.Fields(c.args)...)...); code != 0 {
			t.Errorf("%s %s: %s", c.environ, c.args, stderr)
			continue
		}
		if got := w.Targets[len(w.Targets)-1]; !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s waypoint token list %s talks to %+v, want %+v", c.environ, c.args, got, c.want)
		}
	}
	w.Fails(cli.ExitFailure, `no context "three"`, "token", "list", "-context=three")
}

func TestMissingClusterErrorSaysHowToConfigureOne(t *testing.T) {
	w, _ := stranger(t)
	w.Fails(cli.ExitFailure, "waypoint login", "token", "list")
	w.Fails(cli.ExitFailure, "-ca=sha256:", "token", "list", "-addr=a:1")
	w.Environ = nil
	w.Fails(cli.ExitFailure, "waypoint login", "token", "list")
}

func TestContextCommands(t *testing.T) {
	w, dir := stranger(t)
	w.Prints("No contexts. Run \"waypoint login\" to create one.\n", "context", "list")
	w.Fails(cli.ExitFailure, "no default context", "context", "inspect")
	w.Prints("Created context \"one\".\n", "context", "create", "one", "-addr=a:1", "-ca=sha256:0123456789abcdef", "-token=t1")
	w.Prints("Created context \"two\".\n", "context", "create", "two", "-addr=b:1", "-ca=@"+w.WriteFile("ca.pem", "-----BEGIN"))
	w.Fails(cli.ExitFailure, `context "two" already exists`, "context", "create", "two", "-addr=b:1", "-ca=sha256:00")
	w.Prints(`
   NAME  ADDRESSES  CA
*  one   a:1        sha256:0123456789ab...
   two   b:1        PEM
`, "context", "list")
	w.Prints("Selected context \"two\".\n", "context", "use", "two")
	w.Prints("Name       two\nDefault    yes\nAddresses  b:1\nCA         -----BEGIN\nToken      no\nFile       "+dir+"/two.json\n", "context", "inspect")
	w.Prints("Deleted context \"two\".\n", "context", "delete", "two")
	w.Fails(cli.ExitFailure, `no context "two"`, "context", "use", "two")
	stdout, _ := w.Succeeds("context", "list", "-json")
	if !strings.HasPrefix(stdout, "{\n  \"contexts\": [") || !json.Valid([]byte(stdout)) || strings.Contains(stdout, "t1") {
		t.Errorf("context list -json: %s", stdout)
	}
}
