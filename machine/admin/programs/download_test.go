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

	"waypoint/test/mirror"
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
		{"changed package", deb, []byte("bed"), sum(deb, []byte("deb")), "was changed; do not install"},
		{"cut off", name, good[:len(good)/2], sum(name, good), "checksum is not"},
		{"not listed", name, good, sum("old_"+name, good), "does not list it"},
		{"missing", "elsewhere", good, sum(name, good), "status 404; try again"},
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

func TestAProgramWithAKeyDownloadsOnlyWhatIsSigned(t *testing.T) {
	const file = "waypoint_0.3.0_linux_arm64.tar.gz"
	data := archive(t, release(t, elf.EM_AARCH64, elf.EM_X86_64, "amd64"))
	publisher, forger := mirror.NewKey(t), mirror.NewKey(t)
	for failure, publish := range map[string]func(m *mirror.Mirror){
		"":              func(m *mirror.Mirror) { m.Publish("0.3.0", publisher, file, data) },
		"is not signed": func(m *mirror.Mirror) { m.Publish("0.3.0", mirror.Key{}, file, data) },
		"not signed by": func(m *mirror.Mirror) { m.Publish("0.3.0", forger, file, data) },
		"older than release 0.3.0": func(m *mirror.Mirror) {
			m.Publish("0.2.0", publisher, file, data)
			must.NoError(t, os.Rename(filepath.Join(m.Dir, "v0.2.0"), filepath.Join(m.Dir, "v0.3.0")))
		},
		"not the one that the publisher has signed": func(m *mirror.Mirror) {
			m.Publish("0.3.0", publisher, file, data)
			sums := fmt.Appendf(nil, "%x  %s\n", sha256.Sum256(data), file)
			must.NoError(t, os.WriteFile(filepath.Join(m.Dir, "v0.3.0", sumsFile), sums, 0o600))
		},
	} {
		site := mirror.New(t)
		publish(site)
		r := &Release{Name: "0.3.0", URL: site.URL + "/v0.3.0", Key: publisher.Public, Progress: func(string) {}}
		_, err := r.download(t.Context(), file, "arm64")
		if (err == nil) != (failure == "") || !strings.Contains(fmt.Sprint(err), failure) {
			t.Errorf("got %v, want the failure %q", err, failure)
		}
		if err != nil && strings.Contains(adviseAfter(err), "-from") {
			t.Errorf("after %q, the advice is %q; want none that skips the check", err, adviseAfter(err))
		}
	}
}
