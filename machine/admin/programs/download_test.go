package programs

import (
	"crypto/sha256"
	"debug/elf"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"waypoint/test/must"
)

func TestMissingProgramsAreDownloadedOnceAndChecked(t *testing.T) {
	const name, deb = "waypoint_0.3.0_linux_arm64.tar.gz", "waypoint_0.3.0_arm64.deb"
	amd := release(t, elf.EM_X86_64, elf.EM_AARCH64, "arm64")
	good, other := archive(t, release(t, elf.EM_AARCH64, elf.EM_X86_64, "amd64")), archive(t, amd)
	sum := func(name string, data []byte) string { return fmt.Sprintf("%x  %s\n", sha256.Sum256(data), name) }
	dir := t.TempDir()
	for name, data := range amd {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	for _, c := range []struct {
		name, file    string
		data          []byte
		sums, failure string
	}{
		{"archive", name, good, sum(deb, nil) + sum(name, good), ""},
		{"package", deb, []byte("deb"), sum(deb, []byte("deb")), ""},
		{"changed package", deb, []byte("bed"), sum(deb, []byte("deb")), "checksum is not"},
		{"cut off", name, good[:len(good)/2], sum(name, good), "checksum is not"},
		{"not listed", name, good, sum("old_"+name, good), "does not list it"},
		{"missing", "elsewhere", good, sum(name, good), "status 404"},
		{"another CPU", name, other, sum(name, other), "no programs for linux/arm64"},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := fstest.MapFS{"v/" + c.file: {Data: c.data}, "v/SHA256SUMS": {Data: []byte(c.sums)}}
			server := httptest.NewServer(http.FileServerFS(files))
			defer server.Close()
			source, err := Open(dir)
			must.NoError(t, err)
			downloads := 0
			source.Fallback = &Release{Name: "0.3.0", URL: server.URL + "/v/", Progress: func(string) { downloads++ }}
			_, err = source.For(t.Context(), "amd64", false)
			must.NoError(t, err)
			for range 2 {
				set, err := source.For(t.Context(), "arm64", c.file == deb)
				if c.failure != "" {
					if err == nil || !strings.Contains(err.Error(), c.failure) {
						t.Fatalf("got %v, want %s", err, c.failure)
					}
					continue
				}
				must.NoError(t, err)
				if downloads != 1 || (set.Package != nil) != (c.file == deb) {
					t.Fatalf("got %+v after %d downloads", set, downloads)
				}
			}
		})
	}
}

func TestDownloadsStayOnHTTPS(t *testing.T) {
	secure := httptest.NewRequest(http.MethodGet, "https://127.0.0.1/", nil)
	plain := httptest.NewRequest(http.MethodGet, "http://127.0.0.1/", nil)
	must.NoError(t, checkRedirect(secure, []*http.Request{secure}))
	if checkRedirect(plain, []*http.Request{secure}) == nil {
		t.Error("a redirect may leave HTTPS")
	}
}
