package ssh

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

// noisyLogin is an ssh that runs the command here, in a shell whose profile talks on both streams.
const noisyLogin = `
for last do :; done
case $* in *"-O exit"*) exit ;; esac
printf '%s\n' "$*" >>"${0%/*}/arguments"
printf 'Welcome, and no newline'
echo 'profile: bad line' >&2
sh -c "$last"
echo Goodbye
echo Goodbye >&2`

// fakeSSH returns a configuration whose ssh is a script. In its PATH, id reports uid, and sudo is another script.
func fakeSSH(t *testing.T, ssh, uid, sudo string) Config {
	dir := t.TempDir()
	for name, script := range map[string]string{"ssh": ssh, "id": "echo " + uid, "sudo": sudo} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	return Config{Program: filepath.Join(dir, "ssh"), Environ: []string{"PATH=" + dir + ":" + os.Getenv("PATH")}}
}

func dial(t *testing.T, cfg Config) *Conn {
	t.Helper()
	c, err := Dial(t.Context(), cfg, "user@a")
	must.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestArgumentsStayTextAndOffTheCommandLine(t *testing.T) {
	cfg := fakeSSH(t, noisyLogin, "0", "exit 1")
	c := dial(t, cfg)
	pieces := []string{
		"'", `"`, `\`, `\c`, `\0101`, "\n", "\r", " ", "\t", "$(echo x)", "`echo x`", "$HOME", "*", ";", "&", "|", "#", "!", "%s", "-n",
		"é", "\x81", "\x88", "\xff", "\x01", "7", "secret",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		args := make([]string, 25)
		for i := range args {
			for range random.IntN(8) {
				args[i] += pieces[random.IntN(len(pieces))]
			}
		}
		got, err := c.Run(t.Context(), `printf '<%s>' "$@"`, args...)
		must.NoError(t, err)
		if want := "<" + strings.Join(args, "><") + ">"; got != want {
			t.Fatalf("the script got %q, want %q", got, want)
		}
	}
	arguments, err := os.ReadFile(filepath.Join(filepath.Dir(cfg.Program), "arguments"))
	must.NoError(t, err)
	if bytes.Contains(arguments, []byte("secret")) || !bytes.Contains(arguments, []byte("-- user@a sh -c")) {
		t.Errorf("ssh got the arguments %s", arguments)
	}
	if _, err := c.Run(t.Context(), ":", "\x00"); !errs.Is(err, errs.Invalid) {
		t.Errorf("a zero byte gives %v", err)
	}
}

func TestInputReachesTheScriptWhole(t *testing.T) {
	c := dial(t, fakeSSH(t, noisyLogin, "0", "exit 1"))
	got, err := c.Pipe(t.Context(), bytes.NewReader(bytes.Repeat([]byte("\x00a\n"), 100_000)), "wc -c")
	if err != nil || strings.TrimSpace(got) != "300000" {
		t.Errorf("the script has counted %q bytes: %v", got, err)
	}
}

func TestFailedScriptReportsOnlyItsOwnOutput(t *testing.T) {
	c := dial(t, fakeSSH(t, noisyLogin, "0", "exit 1"))
	got, err := c.Run(t.Context(), "echo half; echo broken >&2; (exit 3); echo unreachable")
	var exit *ExitError
	if got != "half" || !errors.As(err, &exit) || exit.Code != 3 || err.Error() != "broken" {
		t.Errorf("got %q and %#v", got, err)
	}
}

func TestScriptThatIsCutOffDoesNotRun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "made")
	line, err := encode("marker", `: >"$1"`, []string{file})
	must.NoError(t, err)
	for _, input := range []string{strings.TrimSuffix(line, "\n"), line} {
		shell := exec.CommandContext(t.Context(), "sh", "-c", launcher)
		shell.Stdin = strings.NewReader(input)
		_ = shell.Run()
		if _, err := os.Stat(file); (err == nil) != (input == line) {
			t.Errorf("after %d of %d bytes, the file: %v", len(input), len(line), err)
		}
	}
}

func TestDialogAnswersUntilTheScriptEnds(t *testing.T) {
	c := dial(t, fakeSSH(t, noisyLogin, "0", "exit 1"))
	d, err := c.Start(t.Context(), `read -r line; echo "$1 $line"; read -r line; echo tired >&2`, "hello")
	must.NoError(t, err)
	defer d.Close()
	if got, err := d.Ask("world"); got != "hello world" || err != nil {
		t.Errorf("got %q and %v", got, err)
	}
	if got, err := d.Ask("again"); err == nil || !strings.Contains(err.Error(), "tired") {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestUserBecomesRootWithSudo(t *testing.T) {
	const withPassword = `
[ "$1" != -n ] || { echo "sudo: a password is required" >&2; exit 1; }
IFS= read -r password
[ "$password" = 'open $esame' ] || exit 1
shift 2
VIA=sudo exec "$@"`
	for _, c := range []struct{ name, sudo, password, failure string }{
		{"no password", `shift; VIA=sudo exec "$@"`, "", ""},
		{"password", withPassword, "open $esame", ""},
		{"sudo-rs", strings.Replace(withPassword, "a password", "interactive authentication", 1), "open $esame", ""},
		{"no sudoer", `echo "sudo: I'm afraid I can't do that" >&2; exit 1`, "unused", "cannot use sudo (sudo: I'm afraid"},
		{"wrong password", withPassword, "guess", "sudo refused"},
		{"nobody to ask", withPassword, "", "a password is required): log in as root"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := fakeSSH(t, noisyLogin, "1000", c.sudo)
			if c.password != "" {
				cfg.SudoPassword = func(string) (string, error) { return c.password, nil }
			}
			if c.failure != "" {
				_, err := Dial(t.Context(), cfg, "user@a")
				if !errs.Is(err, errs.PermissionDenied) || !strings.Contains(err.Error(), c.failure) {
					t.Errorf("got %v", err)
				}
				return
			}
			if got, err := dial(t, cfg).Run(t.Context(), `echo "$VIA"; cat`); got != "sudo" || err != nil {
				t.Errorf("got %q and %v", got, err)
			}
		})
	}
}

func TestFailuresOfSSHHaveRemedies(t *testing.T) {
	for ssh, want := range map[string]string{
		"echo 'user@a: Permission denied (publickey).' >&2; exit 255":        `"ssh-copy-id user@a"`,
		"echo 'Host key verification failed.' >&2; exit 255":                 "accept the key",
		"echo 'REMOTE HOST IDENTIFICATION HAS CHANGED!' >&2; exit 255":       "ssh-keygen -R",
		"echo 'ssh: connect to host a: No route to host' >&2; exit 255":      "No route to host",
		"echo 'Please login as the user ubuntu rather than root.'; exit 142": "rather than root",
	} {
		_, err := Dial(t.Context(), fakeSSH(t, ssh, "0", ""), "user@a")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", ssh, err, want)
		}
	}
}

func TestDestinationsAreNoOptionsOrCommands(t *testing.T) {
	for _, good := range []string{"a", "root@10.0.0.1", "ssh://me@[2001:db8::1]:2222", "first.last@corp@host-1"} {
		must.NoError(t, CheckDestination(good))
	}
	for _, bad := range []string{
		"", "root@", "-oProxyCommand=x", "-v", "root@-v", "ssh://-v@a", "a b", "a;b", "$(x)", "`x`@a", "a\n", "ä", strings.Repeat("a", 256),
	} {
		if err := CheckDestination(bad); !errs.Is(err, errs.Invalid) {
			t.Errorf("%q gives %v", bad, err)
		}
	}
}

func TestStreamGivesExactlyTheScriptsOutput(t *testing.T) {
	c := dial(t, fakeSSH(t, noisyLogin, "0", "exit 1"))
	var got []byte
	read := func(r io.Reader) (err error) {
		got, err = io.ReadAll(r)
		return err
	}
	for _, size := range []int{0, 1, 26, 511, 1 << 20} {
		sent := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
		if err := c.Stream(t.Context(), bytes.NewReader(sent), read, "cat"); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("got %d of %d bytes: %v", len(got), size, err)
		}
	}
	none := strings.NewReader("")
	if err := c.Stream(t.Context(), none, read, "echo half; echo broken >&2; exit 2"); err == nil || err.Error() != "broken" {
		t.Errorf("a failed script gives %v", err)
	}
	if err := c.Stream(t.Context(), none, read, "echo half; kill -9 $$"); !errs.Is(err, errs.Unavailable) {
		t.Errorf("output without its end gives %v", err)
	}
	refuse := func(io.Reader) error { return os.ErrInvalid }
	if err := c.Stream(t.Context(), none, refuse, "yes"); !errors.Is(err, os.ErrInvalid) {
		t.Errorf("a reader that gives up gives %v", err)
	}
}
