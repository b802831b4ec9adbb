package checkpoint

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/execpb"
	"waypoint/database"
	"waypoint/database/members"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
)

// primary is the primary of a database, in which database.ActionPosition waits.
type primary struct {
	db      *checkpointpb.Database
	action  *database.Prepared
	failure error
}

// connect starts the action. The caller closes it.
func connect(ctx context.Context, cfg Config, tx *state.Tx, db *checkpointpb.Database) (*primary, error) {
	status := members.Status(tx, db.GetRecord(), cfg.Now())
	open := &execpb.Open{
		App:        db.GetRecord().GetApp(),
		InstanceId: status.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId(),
		Argv:       database.Command(database.ActionPosition),
		Stdin:      true,
		TokenId:    call.From(ctx).TokenID,
		Subject:    call.From(ctx).Subject,
	}
	if open.GetInstanceId() == "" {
		return nil, errNoPosition(db, status.GetSummary())
	}
	action, err := database.Prepare(ctx, func(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
		return cfg.Exec(ctx, open, stdin, stdout)
	})
	if err != nil {
		return nil, errNoPosition(db, err.Error())
	}
	return &primary{db: db, action: action}, nil
}

// readPosition notes the position in the checkpoint.
func (p *primary) readPosition() {
	var high, low uint32
	line, err := p.action.Trigger().ReadSlice('\n')
	if err == nil {
		_, err = fmt.Sscanf(string(line), "%X/%X\n", &high, &low)
	}
	p.failure = err
	p.db.Lsn = fmt.Sprintf("%X/%X", high, low)
	p.db.Timeline = p.action.Timeline
}

// finish waits until a restore can reach the position.
func (p *primary) finish() error {
	if p.failure == nil {
		p.failure = p.action.Finish()
	}
	if p.failure != nil {
		return errNoPosition(p.db, p.failure.Error())
	}
	return nil
}

func errNoPosition(db *checkpointpb.Database, reason string) error {
	return errs.New(errs.Conflict, `database %s cannot tell its position (%s): see "waypoint database status -workspace=%s"`,
		db.GetName(), reason, db.GetRecord().GetApp().GetWorkspace())
}
