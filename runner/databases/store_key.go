package databases

import (
	"context"
	"path"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/runner/bucket"
	"waypoint/runner/projectfile"
)

// chooseKey sets the secrets for the bucket of a backup block, after trying a new key or new settings. The spec must
// have the database's path in the bucket already.
func (t *target) chooseKey(ctx context.Context, block projectfile.Backup, old *databasepb.Spec) error {
	stored := proto.CloneOf(old.GetStore())
	if stored != nil {
		stored.AccessKeyId = t.secrets.GetStore().GetAccessKeyId()
		stored.SecretAccessKey = t.secrets.GetStore().GetSecretAccessKey()
		if stored.GetPath() == t.db.GetSpec().GetStore().GetPath() {
			stored.Path = block.Store.GetPath() // the block does not name the folder of the database
		}
	}
	decision, err := bucket.Update{
		Wanted:        block.Store,
		KeySource:     block.KeySource,
		Stored:        stored,
		Folder:        path.Join(block.Store.GetPath(), t.Workspace),
		CreatesBucket: t.engine.Traits().CreatesBucket,
		SkipCheck:     t.SkipStoreCheck,
	}.Decide(ctx)
	if err != nil {
		return err
	}
	t.keyNote = decision.Note
	chosen := decision.Store
	t.secrets.Store = &backuppb.Store{
		AccessKeyId:     chosen.GetAccessKeyId(),
		SecretAccessKey: chosen.GetSecretAccessKey(),
		Password:        chosen.GetPassword(),
	}
	return nil
}

// reportKey tells users what chooseKey has decided, once the decision is recorded.
func (t *target) reportKey() {
	if t.keyNote != "" {
		t.printf("backups of %s: %s", t.db.Name(), t.keyNote)
	}
}
