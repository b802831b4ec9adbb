package agent

import (
	"cmp"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
	"waypoint/internal/logfile"
)

// AuditOff as AuditConfig.Log turns the audit log off.
const AuditOff = "off"

// DefaultAuditLogSize is the default of AuditConfig.Size.
const DefaultAuditLogSize = 50

// AuditConfig configures the log of who has changed what.
type AuditConfig struct {
	Log   string // file, or AuditOff; default: audit.log in the data directory
	Size  uint   // MiB after which the file is renamed to FILE.1; the default is DefaultAuditLogSize
	Files uint   // how many renamed files stay
}

// open returns the log, or nil if it is off.
func (c AuditConfig) open(dataDir string, logger hclog.Logger) (*logfile.Log, error) {
	if c.Log == AuditOff {
		return nil, nil
	}
	log, err := logfile.Open(logfile.Config{
		Path:    cmp.Or(c.Log, filepath.Join(dataDir, "audit.log")),
		MaxSize: int64(cmp.Or(c.Size, DefaultAuditLogSize)) << 20,
		Keep:    int(c.Files),
		Logger:  logger.Named("audit"),
	})
	if err != nil {
		return nil, errs.New(errs.Unavailable,
			"cannot write the audit log: choose another file with -audit-log, or %q: %w", AuditOff, err)
	}
	return log, nil
}
