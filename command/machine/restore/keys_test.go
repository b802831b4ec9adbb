package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/configpb"
	"waypoint/fsm/state"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/manifest"
	"waypoint/internal/bucket/recovery"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// replaceKey gives the old cluster a new key, and returns the recovery file from before.
func (w *world) replaceKey() *recovery.File {
	api := bucketpb.NewBucketServiceClient(w.dial(w.old))
	identity, err := bucket.NewIdentity()
	must.NoError(w, err)
	_, err = api.Setup(w.Context(), &bucketpb.SetupRequest{NewKey: true, Secrets: &bucketpb.Secrets{Identity: identity}})
	must.NoError(w, err)
	reply, err := api.GetRecovery(w.Context(), &bucketpb.GetRecoveryRequest{})
	must.NoError(w, err)
	leaked, settings := w.file, reply.GetSettings()
	w.file = &recovery.File{Store: settings.GetStore(), Secrets: reply.GetSecrets(), Folder: settings.GetFolder(), Signed: settings.GetSigned()}
	w.awaitManifest("a manifest with the new key", func(tx *state.Tx) bool { return tx.Bucket().GetFolder() == w.file.Folder })
	return leaked
}

func TestALeakedFileOpensNothingNewAndSaysSo(t *testing.T) {
	w := newWorld(t)
	before := w.load(Options{}).Restore.GetManifestId()
	leaked := w.replaceKey()
	w.replaceKey()
	_, err := w.tryLoad(Options{Manifest: before})
	wantText(t, err, "not signed with the key of the recovery file", "for the newest signed one", "-allow-unsigned")
	w.load(Options{Manifest: before, AllowUnsigned: true})
	old := bucketpb.Place{Folder: leaked.Folder, Kind: bucketpb.Volumes}
	present := bucketpb.Place{Folder: w.file.Folder, Kind: bucketpb.Volumes}
	if bucket.Password(leaked.Secrets, old) != bucket.Password(w.file.Secrets, old) ||
		bucket.Password(leaked.Secrets, present) == bucket.Password(w.file.Secrets, present) {
		t.Error("the files must agree on the old repositories, and only on those")
	}

	w.file = leaked
	_, err = w.tryLoad(Options{})
	wantText(t, err, "this recovery file is superseded", "-manifest=")
	w.load(Options{Manifest: before})
}

func TestAForgedStateIsNotRestored(t *testing.T) {
	w := newWorld(t)
	must.NoError(t, w.old.Stop())
	genuine := w.load(Options{})
	ref := genuine.bucket.manifests[0]
	m, err := manifest.Read(t.Context(), genuine.bucket.client, ref)
	must.NoError(t, err)
	// The forger needs only the public key to encrypt, but this client is at hand.
	forger, err := bucket.New(w.file.Store, w.file.Secrets, ref.Folder)
	must.NoError(t, err)
	forged := proto.CloneOf(m)
	forged.Id = ids.At(time.Now().Add(time.Hour))
	text, err := protojson.Marshal(forged)
	must.NoError(t, err)
	must.NoError(t, forger.Put(t.Context(), manifest.Ref{Folder: ref.Folder, ID: forged.GetId()}.Name(), strings.NewReader(string(text))))

	if genuine.Restore.GetUnsigned() || !w.load(Options{}).Restore.GetUnsigned() {
		t.Error("a file of release 0.4 must take the forged state only with a word")
	}
	w.file.Signed = true
	_, err = w.tryLoad(Options{})
	wantText(t, err, forged.GetId(), "-manifest="+ref.ID)

	must.NoError(t, forger.Put(t.Context(), m.GetArchive(), strings.NewReader("another state")))
	_, err = w.tryLoad(Options{Manifest: ref.ID})
	wantText(t, err, "somebody has replaced it")
}

func TestAChangedVariableReachesTheBucketSoon(t *testing.T) {
	w := newWorld(t)
	change := &configpb.Change{Scope: &configpb.Scope{}, Name: "PASSWORD", Value: "changed"}
	_, err := configpb.NewConfigClient(w.dial(w.old)).Set(t.Context(), &configpb.SetRequest{Changes: []*configpb.Change{change}})
	must.NoError(t, err)
	w.awaitManifest("a manifest with the variable", func(tx *state.Tx) bool { return len(tx.ProjectVariables("")) == 1 })
}

func TestAClusterComesBackFromDeletedObjects(t *testing.T) {
	w := newWorldWith(t, func(w *world) { w.store.KeepVersions(t) })
	must.NoError(t, w.old.Stop())
	at := time.Now()
	wait.For(t, time.Minute, "a later second", func() bool { return time.Now().Unix() > at.Unix()+1 })
	w.store.DeleteAll(t, nil)
	_, err := w.tryLoad(Options{})
	wantText(t, err, "add -at")

	past, err := Open(t.Context(), w.file, at.Add(time.Second))
	must.NoError(t, err)
	b, err := past.Load(t.Context(), Options{})
	must.NoError(t, err)
	defer b.Close()
	w.start(b)
	w.awaitManifest("a manifest that remembers the time", func(tx *state.Tx) bool { return tx.Bucket().GetReadAt()[w.file.Folder] != nil })
}

func TestABucketWithoutVersionsIsNotReadAsItWas(t *testing.T) {
	w := newWorld(t)
	_, err := Open(t.Context(), w.file, time.Now())
	wantText(t, err, "keeps no versions")
}

func TestOldMachinesThatReturnLearnOfTheRestoredCluster(t *testing.T) {
	w := newWorld(t)
	addr := w.old.Addrs()[0]
	must.NoError(t, w.old.Stop())
	b := w.load(Options{})
	restored, _ := w.start(b)
	wait.For(t, time.Minute, "the mark", func() bool {
		found, _ := manifest.FindSuccessor(t.Context(), b.bucket.client, w.file.Folder)
		return found != nil
	})
	restoredAddr := restored.Addrs()[0]
	must.NoError(t, restored.Stop())
	says := func(api checkpointpb.BackupServiceClient, want string) {
		wait.For(t, time.Minute, "a status with "+want, func() bool {
			status, _ := api.Status(t.Context(), &checkpointpb.StatusRequest{})
			return strings.Contains(status.GetProblem(), want)
		})
	}

	provider := filepath.Join(t.TempDir(), "provider")
	must.NoError(t, os.WriteFile(provider, []byte("#!/bin/sh\ntouch \"$0.called\"\n"), 0o700))
	changesDNS := func() bool {
		_, err := os.Stat(provider + ".called")
		return err == nil
	}
	w.old.Config.DNSProvider.Provider, w.old.Config.DNSProvider.Names = provider, "example.com"
	must.NoError(t, w.old.Restart(t.Context(), 0, addr, ""))
	old := w.dial(w.old)
	says(checkpointpb.NewBackupServiceClient(old), "so this one runs no schedules")
	wait.For(t, time.Minute, "a manifest of the old cluster", func() bool {
		refs, _ := manifest.ListFolder(t.Context(), b.bucket.client, w.file.Folder)
		return len(refs) > 0 && refs[0].Time().After(b.Restore.GetStartedAt().AsTime())
	})
	restored.Config.Restore, restored.Config.Keyring = "", ""
	must.NoError(t, restored.Restart(t.Context(), 0, restoredAddr, "")) // It would look again within a minute.
	says(checkpointpb.NewBackupServiceClient(w.dial(restored)), "are running again")

	if changesDNS() {
		t.Error("the old cluster has called its DNS provider")
	}
	_, err := bucketpb.NewBucketServiceClient(old).ClearMark(t.Context(), &bucketpb.ClearMarkRequest{})
	must.NoError(t, err)
	wait.For(t, time.Minute, "the old cluster to go on with its work", changesDNS)
}
