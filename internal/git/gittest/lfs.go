package gittest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"waypoint/internal/need"
)

// Pointer is what a clone without git-lfs has in place of a file.
const Pointer = "version https://git-lfs.github.com/spec/v1\n" +
	"oid sha256:2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881\n" +
	"size 1\n"

var lfsPath = regexp.MustCompile(`^/([a-z]+\.git)/info/lfs/objects/(batch|[0-9a-f]{64})$`)

// TrackLFS lets git-lfs store the files that match a pattern, from the next commit on.
func (r *Repository) TrackLFS(pattern string) {
	r.t.Helper()
	need.Programs(r.t, "git-lfs")
	r.Git("config", "filter.lfs.process", "git-lfs filter-process")
	r.Git("config", "filter.lfs.required", "true")
	attributes := pattern + " filter=lfs diff=lfs merge=lfs -text\n"
	if err := os.WriteFile(filepath.Join(r.Dir, ".gitattributes"), []byte(attributes), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// serveLFS answers a request if it is for the batch API of Git LFS or for a download, from the objects
// that git-lfs has stored in the repositories.
func (r *Repository) serveLFS(w http.ResponseWriter, req *http.Request) bool {
	m := lfsPath.FindStringSubmatch(req.URL.Path)
	if m == nil {
		return false
	}
	if oid := m[2]; oid != "batch" {
		http.ServeFile(w, req, filepath.Join(r.root, m[1], ".git", "lfs", "objects", oid[:2], oid[2:4], oid))
		return true
	}
	var batch struct {
		Objects []map[string]any `json:"objects"`
	}
	if err := json.NewDecoder(req.Body).Decode(&batch); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return true
	}
	for _, object := range batch.Objects {
		href := fmt.Sprint("http://", req.Host, strings.TrimSuffix(req.URL.Path, "batch"), object["oid"])
		object["actions"] = map[string]any{"download": map[string]any{"href": href}}
	}
	w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
	_ = json.NewEncoder(w).Encode(batch)
	return true
}

// lfsLogin returns the answer to git-lfs-authenticate, which names a new server.
func (r *Repository) lfsLogin() string {
	url := r.serve(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { r.serveLFS(w, req) }))
	return fmt.Sprintf(`{"href": %q}`, url+"/info/lfs")
}
