package volume

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

const (
	minRandom     = 26 // characters; as many as crypto/rand.Text returns
	passwordBytes = 20
)

// Configure replaces the backup schedules of an app.
func (s *Service) Configure(ctx context.Context, req *volumepb.ConfigureRequest) (*volumepb.ConfigureResponse, error) {
	app, err := names.Ref(req.GetApp())
	if err != nil {
		return nil, err
	}
	if len(req.GetRandom()) < minRandom {
		return nil, errs.New(errs.Invalid, "random must have at least %d characters", minRandom)
	}
	command := &commandpb.VolumeConfigure{App: app, Fence: req.GetFence()}
	for i, backupSchedule := range req.GetSchedules() {
		if err := checkBackupSchedule(backupSchedule); err != nil {
			return nil, err
		}
		sealed, err := s.seal(app, backupSchedule, req.GetRandom())
		if err != nil {
			return nil, err
		}
		sealed.Id = call.ID(ctx, i)
		command.Schedules = append(command.Schedules, sealed)
	}
	_, err = s.cfg.State.Write(ctx, &commandpb.Command_VolumeConfigure{VolumeConfigure: command})
	return &volumepb.ConfigureResponse{}, err
}

func checkBackupSchedule(s *volumepb.Schedule) error {
	every := s.GetEvery().AsDuration()
	lacksEndpoint := s.GetStore().GetBucket() != "" && s.GetStore().GetEndpoint() == ""
	switch {
	case every < time.Minute || s.GetKeep().AsDuration() < every:
		return errs.New(errs.Invalid, "backups need at least a minute between them, and must be kept at least as long")
	case s.GetStore().GetGateway():
		return errs.New(errs.Invalid, "only the servers choose the folders in the cluster's bucket: leave out gateway")
	case s.GetImage() == "" || lacksEndpoint:
		return errs.New(errs.Invalid, "backups need an image, and a bucket needs an endpoint")
	}
	return names.Check("volume", s.GetVolume())
}

// seal moves the secrets of a backup schedule into sealed fields. It seals them without a salt, so that the state
// machine can see which secrets have not changed.
func (s *Service) seal(
	app *apppb.Ref, given *volumepb.Schedule, random string,
) (sealed *commandpb.VolumeSchedule, err error) {
	store := given.GetStore()
	sealed = &commandpb.VolumeSchedule{Schedule: proto.CloneOf(given), OwnPassword: store.GetPassword() != ""}
	sealed.Schedule.Store = cmp.Or(store.Public(), &backuppb.Store{})

	mac := hmac.New(sha256.New, []byte(random))
	mac.Write([]byte(given.GetVolume()))
	derived := base32.StdEncoding.EncodeToString(mac.Sum(nil)[:passwordBytes])
	password := cmp.Or(store.GetPassword(), derived)
	passwordAAD := state.BackupPasswordAAD(app.GetProject(), app.GetWorkspace(), given.GetVolume())
	sealed.SealedPassword, err = s.cfg.Keyring.Seal([]byte(password), passwordAAD, "")
	if err != nil || !store.HasKey() {
		return sealed, err
	}
	credentials := &backuppb.Store{AccessKeyId: store.GetAccessKeyId(), SecretAccessKey: store.GetSecretAccessKey()}
	key, err := proto.MarshalOptions{Deterministic: true}.Marshal(credentials)
	if err != nil {
		return nil, err
	}
	keyAAD := state.BackupKeyAAD(app.GetProject(), app.GetWorkspace(), given.GetVolume())
	sealed.SealedKey, err = s.cfg.Keyring.Seal(key, keyAAD, "")
	return sealed, err
}
