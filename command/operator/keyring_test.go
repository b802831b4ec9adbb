package operator_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/nodepb"
	"waypoint/internal/seal"
	"waypoint/test/must"
)

const rootKeysMethod = "waypoint.node.NodeService/RootKeys"

func TestKeyringCommands(t *testing.T) {
	w := newTestEnv(t)
	var asked *nodepb.RootKeysRequest
	reply := &nodepb.RootKeysResponse{Nodes: []*nodepb.NodeKeys{{Name: "n1", Keys: []string{"aa", "bb", "cc"}}, {Name: "n2", Keys: []string{"aa"}}}}
	w.Cluster.Answers[rootKeysMethod] = func(_ context.Context, request proto.Message) (proto.Message, error) {
		asked = request.(*nodepb.RootKeysRequest)
		return reply, nil
	}
	table := "NAME  KEY IN USE  OTHER KEYS\nn1    aa          bb cc\nn2    aa          -\n"
	w.Prints(table, "operator", "keyring", "list", "-data-dir=n1")
	if !asked.GetAll() || asked.GetReplace() {
		t.Errorf("list sent %v", asked)
	}

	keys := seal.New()
	file := t.TempDir() + "/root.keyring"
	must.NoError(t, keys.Save(file))
	w.Prints(table, "operator", "keyring", "import", "-data-dir=n1", file)
	if content, err := os.ReadFile(file); err != nil || string(asked.GetKeyring()) != string(content) {
		t.Errorf("import sent %v, %v", asked, err)
	}
	if code, out, _ := w.Run("operator", "keyring", "list", file); code != 0 || !strings.Contains(out, keys.IDs()[0]) {
		t.Errorf("list of a file: %d, %s", code, out)
	}

	reply.Replacing, reply.Nodes[1] = true, &nodepb.NodeKeys{Name: "n2", Error: "connection refused"}
	w.Prints(`NAME  KEY IN USE                   OTHER KEYS
n1    aa                           bb cc
n2    unknown: connection refused  -

The key in use is replaced when all nodes have the new one. Start these nodes, or remove them: n2
`, "operator", "keyring", "rotate", "-data-dir=n1")
	if !asked.GetReplace() {
		t.Errorf("rotate sent %v", asked)
	}
	if code, _, errors := w.Run("operator", "keyring", "rotate"); code == 0 || !strings.Contains(errors, "-data-dir is missing") {
		t.Errorf("without a directory: %d, %s", code, errors)
	}
}
