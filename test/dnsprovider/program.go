package dnsprovider

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

const script = `#!/bin/sh -e
cd "${0%/*}"
if [ -e broken ] || [ "$WAYPOINT_DNS_TOKEN" != ` + Token + ` ]; then
	echo "out of order for $WAYPOINT_DNS_TOKEN" >&2
	exit 1
fi
touch records
case $1 in
list) awk -v name="$2" '$1 == name { print $2, $3 }' records ;;
add) echo "$2 $3 $4" >>records ;;
remove) awk -v line="$2 $3 $4" '$0 != line' records >new && mv new records ;;
up) shift && echo "$@" >up ;;
esac
`

// Program is a shell script for the setting dns_provider.
type Program struct {
	Path string
	t    *testing.T
}

// NewProgram writes the script, which has no records yet.
func NewProgram(t *testing.T) *Program {
	p := &Program{Path: filepath.Join(t.TempDir(), "provider"), t: t}
	must.NoError(t, os.WriteFile(p.Path, []byte(script), 0o700))
	return p
}

func (p *Program) file(name string) string { return filepath.Join(filepath.Dir(p.Path), name) }

// Fail makes all calls fail with a message that has the token, or ends that.
func (p *Program) Fail(fail bool) {
	must.NoError(p.t, os.RemoveAll(p.file("broken")))
	if fail {
		must.NoError(p.t, os.WriteFile(p.file("broken"), nil, 0o600))
	}
}

// Values returns the values of the records with a name and type, sorted.
func (p *Program) Values(name, kind string) (values []string) {
	text, _ := os.ReadFile(p.file("records")) // It does not exist before the first call.
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "+kind+" "); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	slices.Sort(values)
	return values
}

// Up returns the servers of the last call of "up".
func (p *Program) Up() string {
	text, _ := os.ReadFile(p.file("up")) // It does not exist before the first call.
	return strings.TrimSpace(string(text))
}
