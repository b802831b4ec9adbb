package imports

import (
	"path"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "waypoint/api/actorpb"
	_ "waypoint/api/authpb" // each package with services
	_ "waypoint/api/backuppb"
	_ "waypoint/api/catalogpb"
	_ "waypoint/api/clusterpb"
	_ "waypoint/api/configpb"
	_ "waypoint/api/databasepb"
	_ "waypoint/api/debugpb"
	_ "waypoint/api/deploymentpb"
	_ "waypoint/api/entrypointpb"
	_ "waypoint/api/execpb"
	_ "waypoint/api/historypb"
	_ "waypoint/api/hostnamepb"
	_ "waypoint/api/imagepb"
	_ "waypoint/api/jobpb"
	_ "waypoint/api/linkpb"
	_ "waypoint/api/lockpb"
	_ "waypoint/api/loghistorypb"
	_ "waypoint/api/logspb"
	_ "waypoint/api/nodepb"
	_ "waypoint/api/notifypb"
	_ "waypoint/api/outdatedpb"
	_ "waypoint/api/passkeypb"
	"waypoint/api/policypb"
	_ "waypoint/api/portpb"
	_ "waypoint/api/previewpb"
	_ "waypoint/api/projectpb"
	_ "waypoint/api/recipepb"
	_ "waypoint/api/runnerpb"
	_ "waypoint/api/schedulepb"
	_ "waypoint/api/ssopb"
	_ "waypoint/api/trashpb"
	_ "waypoint/api/updatepb"
	_ "waypoint/api/uploadpb"
	_ "waypoint/api/usagepb"
	_ "waypoint/api/versionpb"
	_ "waypoint/api/volumepb"
	_ "waypoint/api/workspacepb"
	"waypoint/rpc/limit"
	"waypoint/rpc/policy"
	"waypoint/test/must"
)

// What others than nodes send is checked, see rpc/limit.
func TestEveryFieldOfARequestHasALimit(t *testing.T) {
	table, err := policy.Load()
	must.NoError(t, err)
	linked := map[string]bool{}
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		linked[path.Dir(file.Path())] = true
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				method := methods.Get(j)
				rule := table.Lookup("/" + string(method.Parent().FullName()) + "/" + string(method.Name()))
				if rule == nil || slices.Equal(rule.GetCallers(), []policypb.Caller{policypb.Caller_CALLER_NODE}) {
					continue
				}
				for _, field := range limit.Missing(method.Input()) {
					t.Errorf("%s, which %s gets, has no limit: add the option (waypoint.policy.items) for the number of values, "+
						"(waypoint.policy.length) for bytes and long strings, or (waypoint.policy.text) to the file", field, method.Name())
				}
			}
		}
		return true
	})
	for _, p := range goList(t, root+"/api/...") {
		if name := short(p.ImportPath); !linked[name] && strings.HasSuffix(name, "pb") {
			t.Errorf("import %s here", p.ImportPath)
		}
	}
}
