// Package parsers gives hostile texts to each parser that servers run on what users have written. Every text is as large
// as its request may be. A parser must take or refuse it within a bound on time and memory.
package parsers

import (
	"encoding/pem"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/google/shlex"

	"waypoint/client/prepare"
	"waypoint/internal/cron"
	"waypoint/internal/git/remote"
	"waypoint/internal/htpasswd"
	"waypoint/internal/snippet"
	"waypoint/internal/wait"
)

const (
	// maxAllocated counts garbage too, so it is far above what is in use at one time.
	maxAllocated = 512 << 20
	maxTime      = 5 * time.Second

	storedFile = 256 << 10
	loginForm  = 64 << 10
	anyForm    = 10 << 20
)

// fill repeats a text between two others up to a size.
func fill(size int, before, repeated, after string) string {
	return before + strings.Repeat(repeated, (size-len(before)-len(after))/len(repeated)) + after
}

// numbered repeats a format, in which %[1]d is a number and %[2]d the one before.
func numbered(count int, format string) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i+1, i)
	}
	return text.String()
}

func composeFiles() map[string]string {
	const head = "services:\n  web:\n    image: nginx\n"
	wide := "{" + numbered(1999, "%[1]d,") + "}"
	return map[string]string{
		"a repeated key":                head + "x-list: {" + strings.Repeat("a,", 8000) + "}",
		"repeated keys below the limit": head + numbered(60, "x-%[1]d: {"+strings.Repeat("a,", 1999)+"}\n"),
		"lists as keys":                 head + "x-list: {" + strings.Repeat("[],", 1999) + "}",
		"aliases of aliases":            head + "x-0: &a0 [a]\n" + numbered(60, "x-%[1]d: &a%[1]d [*a%[2]d, *a%[2]d]\n"),
		"merges of merges":              head + "x-0: &a0 {a: 1}\n" + numbered(60, "x-%[1]d: &a%[1]d {<<: [*a%[2]d, *a%[2]d]}\n"),
		"an alias in itself":            head + "x: &a [*a]",
		"wide mappings":                 head + numbered(24, "x-%[1]d: "+wide+"\n"),
		"deep lists":                    fill(storedFile, head+"x: ", "[", ""),
		"deep blocks":                   fill(storedFile, head+"x:\n", "- ", "a"),
		"many documents":                fill(storedFile, head, "---\n", ""),
	}
}

func projectFiles() map[string]string {
	const head = "app \"web\" {\n  deploy {\n    use \"docker\" {}\n  }\n}\n"
	return map[string]string{
		"deep brackets":    fill(storedFile, head+"a = ", "[", ""),
		"deep blocks":      fill(storedFile, head, "a {\n", ""),
		"deep templates":   fill(storedFile, head+"a = ", `"${`, ""),
		"many operators":   fill(storedFile, head+"a = ", "!", "b"),
		"many escapes":     fill(storedFile, head+`a = "`, "$${", `"`),
		"a long number":    fill(storedFile, head+"a = ", "9", ""),
		"repeated names":   head + strings.Repeat("a = 1\n", 15_000),
		"aligned comments": head + "a" + strings.Repeat("b", 100_000) + " = 1\n" + numbered(10_000, "a%[1]d=1\n"),
	}
}

func envFiles() map[string]string {
	return map[string]string{
		"doubling references": "A0=xxxxxxxx\n" + numbered(60, "A%[1]d=${A%[2]d}${A%[2]d}\n"),
		"nested references":   fill(100<<10, "A=", "${B:-", ""),
		"an open quote":       fill(1<<20, `A="`, "x\n", ""),
		"many lines":          fill(anyForm, "", "A=1\n", ""),
		"many comments":       fill(1<<20, "", "#\n", ""),
	}
}

// addVolume does what the form "Add a volume" does.
func addVolume(isCompose bool) func(string) error {
	return func(text string) error {
		file, err := snippet.Open(text, isCompose)
		if err != nil {
			return err
		}
		return file.AddVolume("web", "data", "/data")
	}
}

func TestParsersStayWithinBounds(t *testing.T) {
	pemBlocks := map[string]string{"beginnings": fill(1<<20, "", "-----BEGIN A-----\n", "")}
	for name, parser := range map[string]struct {
		parse func(string) error
		texts map[string]string
	}{
		"Compose": {addVolume(true), composeFiles()},
		"HCL":     {addVolume(false), projectFiles()},
		".env":    {func(text string) error { return prepare.NewEnvImport().Read(".env", []byte(text), nil) }, envFiles()},
		"cron": {
			func(text string) error { return second(cron.Parse(text, "UTC")) },
			map[string]string{"a long list": fill(anyForm, "", "1,", "1 * * * *"), "no such day": "0 0 31 2 *"},
		},
		"htpasswd": {
			func(text string) error { return second(htpasswd.Parse(text)) },
			map[string]string{"many users": numbered(20_000, "u%[1]d:{SHA}"+strings.Repeat("A", 27)+"=\n")},
		},
		"PEM": {
			func(text string) error {
				block, _ := pem.Decode([]byte(text))
				return fmt.Errorf("the block is %v", block)
			},
			pemBlocks,
		},
		"SSH key": {func(text string) error { return second(remote.PlainKey(text, "")) }, pemBlocks},
		"command": {
			func(text string) error { return second(shlex.Split(text)) },
			map[string]string{"many words": fill(1<<20, "", "a ", "")},
		},
		"passkey": {
			func(text string) error { return second(protocol.ParseCredentialCreationResponseBytes([]byte(text))) },
			map[string]string{
				"deep JSON": fill(loginForm, `{"clientExtensionResults": {"a": `, "[", ""),
				"deep CBOR": fill(loginForm, `{"id": "YQ", "rawId": "YQ", "type": "public-key", "response": {"clientDataJSON": "e30", `+
					`"attestationObject": "`, "gYGB", `"}}`),
			},
		},
	} {
		for kind, text := range parser.texts {
			t.Run(name+" with "+kind, func(t *testing.T) { checkBounds(t, func() error { return parser.parse(text) }) })
		}
	}
}

func second[T any](_ T, err error) error { return err }

// checkBounds ends the process once a parser is beyond a bound, because nothing can stop a goroutine.
func checkBounds(t *testing.T, parse func() error) {
	var before, now runtime.MemStats
	runtime.ReadMemStats(&before)
	started := time.Now()
	done := make(chan error, 1)
	go func() { done <- parse() }()

	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for isDone := false; !isDone; {
		select {
		case err := <-done:
			isDone = true
			if err != nil && len(err.Error()) > 16<<10 {
				t.Errorf("the error has %d bytes, and would be shown on a page", len(err.Error()))
			}
		case <-ticker.C:
		}
		runtime.ReadMemStats(&now)
		allocated, took := now.TotalAlloc-before.TotalAlloc, time.Since(started)
		if allocated > maxAllocated || took > wait.Scaled(maxTime) {
			panic(fmt.Sprintf("%s has allocated %d MiB in %s", t.Name(), allocated>>20, took))
		}
	}
	t.Logf("allocated %d MiB in %s", (now.TotalAlloc-before.TotalAlloc)>>20, time.Since(started))
}
