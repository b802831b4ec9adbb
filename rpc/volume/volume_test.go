package volume_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/volume"
	"waypoint/runner/volumes/keeper"
	"waypoint/test/must"
	"waypoint/version"
)

// shop has backups of the volume "data", and a keeper on host b.
type shop struct {
	*rpctest.Fixture
	server *rpctest.Server
	dir    string // of the keeper
}

func newShop(t *testing.T, store *backuppb.Store) *shop {
	s, app := &shop{Fixture: rpctest.New(t), dir: t.TempDir()}, &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	token, text := s.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "b")
	var runner volumepb.VolumeServiceClient
	var serving sync.WaitGroup
	s.server = s.Serve(volume.New(volume.Config{State: s.State(), Keyring: s.Keyring, Now: time.Now, NodeID: s.NodeID, Send: func(_ string, down *runnerpb.Down) bool {
		serving.Go(func() { _ = keeper.Serve(t.Context(), runner, s.dir, down.GetKeep()) })
		return true
	}}))
	runner = s.as(text)
	t.Cleanup(serving.Wait)
	s.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id: "b", Name: "b", Host: "b", NodeId: s.NodeID, NodeBoot: s.BootID, Generation: 1, TokenId: token.GetId(), Build: version.Build(),
	}}})
	s.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	s.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d", App: app, Plugin: "docker",
		Storage: &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{{Name: "data", Source: "shop_data", Host: "a", Machine: "a"}}}}}})
	s.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "d"}})
	_, err := s.as(s.User).Configure(t.Context(), &volumepb.ConfigureRequest{App: app, Random: rand.Text(), Schedules: []*volumepb.Schedule{
		{Volume: "data", Store: store, Every: durationpb.New(time.Hour), Keep: durationpb.New(time.Hour), Image: "restic"},
	}})
	must.NoError(t, err)
	return s
}

func (s *shop) as(token string) volumepb.VolumeServiceClient {
	return volumepb.NewVolumeServiceClient(s.server.Dial(token))
}

func (s *shop) asJob(operation jobpb.Operation) volumepb.VolumeServiceClient {
	_, token := s.Job(&jobpb.Spec{Operation: operation, Project: "shop", App: "web", Workspace: "default", Volume: "data"})
	return s.as(token)
}

func TestSecretsAreOnlyForTheJobAndForDevelopers(t *testing.T) {
	store := &backuppb.Store{Bucket: "b", Endpoint: "https://127.0.0.1:1", AccessKeyId: "the-id", SecretAccessKey: "the-key"}
	s, ctx := newShop(t, store), t.Context()
	request := &volumepb.GetPasswordRequest{Project: "shop", Name: "data"}
	got, err := s.as(s.UserWith(authpb.Role_ROLE_DEVELOPER, "shop")).GetPassword(ctx, request)
	if err != nil || len(got.GetPassword()) != 32 || got.GetRepository() != "s3:https://127.0.0.1:1/b/volumes/shop/default/data" {
		t.Fatalf("got %v, %v", got, err)
	}
	work, err := s.asJob(jobpb.Operation_OPERATION_VOLUME_BACKUP).GetWork(ctx, &volumepb.GetWorkRequest{})
	if err != nil || !proto.Equal(work.GetBackups().GetSchedule().GetStore(), store) || work.GetPasswords()[0] != got.GetPassword() {
		t.Errorf("the job got %v, %v", work, err)
	}
	if _, err := s.asJob(jobpb.Operation_OPERATION_BUILD).GetWork(ctx, &volumepb.GetWorkRequest{}); !errs.Is(err, errs.Invalid) {
		t.Errorf("a build: %v", err)
	}
	blogger := s.as(s.UserWith(authpb.Role_ROLE_DEVELOPER, "blog"))
	if _, err := blogger.GetPassword(ctx, request); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("a developer of another project: %v", err)
	}
	if list, err := blogger.List(ctx, &volumepb.ListRequest{}); err != nil || len(list.GetVolumes()) > 0 {
		t.Errorf("a developer of another project lists %v, %v", list, err)
	}
	list, err := s.as(s.User).List(ctx, &volumepb.ListRequest{App: &apppb.Ref{Project: "shop", App: "web"}})
	if err != nil || len(list.GetVolumes()) != 1 || strings.Contains(list.String(), "sealed") {
		t.Errorf("the list is %v, %v", list, err)
	}
	for _, secret := range []string{"the-id", "the-key", got.GetPassword()} {
		if strings.Contains(s.Store.Read().Project("shop").String()+list.String(), secret) {
			t.Errorf("%s is not sealed", secret)
		}
	}
	rotated := 0
	for aad, sealed := range s.Store.Read().Sealed() {
		if _, err := s.Keyring.Open(sealed, aad); err == nil && bytes.HasPrefix(aad, []byte("volume-")) {
			rotated++
		}
	}
	if rotated != 2 {
		t.Errorf("a new root key seals %d of the key and the password", rotated)
	}
}

func TestKeeperStoresWhatResticSends(t *testing.T) {
	s := newShop(t, nil)
	remote := keeper.Remote{API: s.asJob(jobpb.Operation_OPERATION_VOLUME_BACKUP), Host: "b"}
	content := strings.Repeat(rand.Text(), 40_000)
	name := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	must.NoError(t, remote.Use(t.Context(), func(ctx context.Context, url string) error {
		base := strings.TrimPrefix(url, "rest:")
		for _, c := range []struct {
			method, url, body string
			status            int
			answer            string
		}{
			{"HEAD", base + "config", "", 404, ""},
			{"POST", base + "?create=true", "", 200, ""},
			{"POST", base + "config", "first", 200, ""},
			{"POST", base + "config", "second", 403, ""},
			{"POST", base + "data/" + name, "damaged", 400, ""},
			{"GET", base + "data/", "", 200, "[]\n"},
			{"POST", base + "data/" + name, content, 200, ""},
			{"GET", base + "data/" + name, "", 200, content},
			{"GET", base + "data/", "", 200, fmt.Sprintf("[{\"name\":%q,\"size\":%d}]\n", name, len(content))},
			{"GET", base + "other/", "", 404, ""},
			{"GET", "http://" + base[strings.Index(base, "@")+1:] + "config", "", 401, ""},
		} {
			req, err := http.NewRequestWithContext(ctx, c.method, c.url, strings.NewReader(c.body))
			must.NoError(t, err)
			resp, err := http.DefaultClient.Do(req)
			must.NoError(t, err)
			answer, err := io.ReadAll(resp.Body)
			if resp.Body.Close(); err != nil || resp.StatusCode != c.status || c.status == 200 && string(answer) != c.answer {
				t.Errorf("%s %s: %s %.80q, %v", c.method, req.URL.Path, resp.Status, answer, err)
			}
		}
		return nil
	}))
	folder := filepath.Join(s.dir, s.Store.Read().Project("shop").BackupsOf("default", "data").Folder())
	_, err := os.Stat(filepath.Join(folder, "data", name[:2], name)) // where restic looks for it
	must.NoError(t, err)
	must.NoError(t, remote.Delete(t.Context()))
	if _, err := os.Stat(folder); !os.IsNotExist(err) {
		t.Errorf("the folder is still there: %v", err)
	}
	remote.Host = "c"
	if err := remote.Delete(t.Context()); err == nil || !strings.Contains(err.Error(), "no runner is connected") {
		t.Errorf("a host without a runner: %v", err)
	}
}

func TestOnlyADeploymentOfItsAppGetsTheStoredKey(t *testing.T) {
	store := &backuppb.Store{Bucket: "b", Endpoint: "https://127.0.0.1:1", AccessKeyId: "the-id", SecretAccessKey: "the-key"}
	for name, c := range map[string]struct {
		operation      jobpb.Operation
		app, workspace string
		want           *backuppb.Store
	}{
		"all apps":          {jobpb.Operation_OPERATION_UP, "", "default", store},
		"its app":           {jobpb.Operation_OPERATION_DEPLOY, "web", "default", store},
		"another app":       {jobpb.Operation_OPERATION_UP, "worker", "default", store.Public()},
		"another workspace": {jobpb.Operation_OPERATION_UP, "", "staging", nil},
		"a build":           {jobpb.Operation_OPERATION_BUILD, "web", "default", nil},
	} {
		s := newShop(t, store)
		s.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "worker"}}})
		_, token := s.Job(&jobpb.Spec{Operation: c.operation, Project: "shop", App: c.app, Workspace: c.workspace})
		got, err := s.as(token).GetStore(t.Context(), &volumepb.GetStoreRequest{Name: "data"})
		if !proto.Equal(got.GetStore(), c.want) || (err != nil) != (c.operation == jobpb.Operation_OPERATION_BUILD) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
