package install

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestEachLibraryIsInTheBillAndHasItsNotice(t *testing.T) {
	root, err := filepath.Abs("../..")
	must.NoError(t, err)
	dir := t.TempDir()
	must.NoError(t, os.Symlink(filepath.Join(binDir, "waypoint"), filepath.Join(dir, "waypoint")))
	describe := exec.CommandContext(t.Context(), "go", "run", "-C", "../../scripts/tools", "./sbom", root, dir, "1.2.3")
	if out, err := describe.CombinedOutput(); err != nil {
		t.Fatalf("sbom: %v\n%s", err, out)
	}

	var bill struct {
		BOMFormat  string
		Components []struct{ Name, Version, PURL string }
	}
	text, err := os.ReadFile(filepath.Join(dir, "sbom.cdx.json"))
	must.NoError(t, err)
	must.NoError(t, json.Unmarshal(text, &bill))
	notices, err := os.ReadFile(filepath.Join(dir, "THIRD-PARTY-NOTICES.txt"))
	must.NoError(t, err)

	purls := ""
	for _, c := range bill.Components {
		purls += c.PURL + "\n"
		if !strings.Contains(string(notices), "==== "+c.Name+" "+c.Version+": ") {
			t.Errorf("%s has no notice", c.Name)
		}
	}
	for _, want := range []string{"pkg:golang/github.com/hashicorp/raft@v", "pkg:golang/stdlib@1.", "pkg:npm/%40xterm/xterm@"} {
		if bill.BOMFormat != "CycloneDX" || !strings.Contains(purls, want) {
			t.Errorf("the bill in the format %q lacks %s", bill.BOMFormat, want)
		}
	}
	for _, want := range []string{"Mozilla Public License", "SIL OPEN FONT LICENSE", "google.golang.org/grpc v"} {
		if !strings.Contains(string(notices), want) {
			t.Errorf("the notices lack %q", want)
		}
	}
}
