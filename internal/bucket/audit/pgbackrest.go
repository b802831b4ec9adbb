package audit

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha1"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
)

// A restore to a position takes the last base backup that has ended before it, with the backups that this one refers
// to, and all WAL from the start of that backup.

const (
	backupDir   = "backup/db/"
	backupInfo  = backupDir + "backup.info"
	archiveInfo = archiveDir + "/archive.info"
	maxInfoFile = 16 << 20 // bytes
)

// formatMagic begins the encrypted info files of repositories in format 6 or later, which derive their keys in another way:
// https://github.com/pgbackrest/pgbackrest/pull/2836
const formatMagic = "PGBR"

var errOtherFormat = errors.New("the repository has a newer format")

// baseBackup is an entry of backup.info.
type baseBackup struct {
	label        string
	FirstSegment string   `json:"backup-archive-start"`
	Start        lsn      `json:"backup-lsn-start"`
	Stop         lsn      `json:"backup-lsn-stop"`
	References   []string `json:"backup-reference"`
	Bytes        int64    `json:"backup-info-repo-size-delta"` // of its own objects, without its manifest
}

func (b baseBackup) timeline() uint64 {
	timeline, _ := strconv.ParseUint(b.FirstSegment[:min(len(b.FirstSegment), 8)], 16, 32)
	return timeline
}

// pgRepository is what a repository of pgBackRest has.
type pgRepository struct {
	backups   []baseBackup     // oldest first
	bytes     map[string]int64 // of the objects of each backup, by its label
	manifests map[string]bool  // by labels
	wal       *walArchive
}

// openPgBackRest returns the check of a single backup.
func openPgBackRest(ctx context.Context, r repository) (func(part) error, error) {
	// pgBackRest writes this object after those that it names, so it is read before the listings.
	backups, err := readBackupInfo(ctx, r)
	if isLack(err) {
		return nil, cmp.Or(checkNotEmpty(ctx, r), err)
	}
	if err != nil {
		return nil, err
	}
	if err := checkArchiveInfo(ctx, r); err != nil {
		return nil, err
	}
	objects, err := r.list(ctx, path.Clean(backupDir))
	if err != nil {
		return nil, err
	}
	wal, err := openWAL(ctx, r)
	if err != nil {
		return nil, err
	}
	p := &pgRepository{backups: backups, bytes: map[string]int64{}, manifests: map[string]bool{}, wal: wal}
	for name, size := range objects {
		p.add(name, size)
	}
	return func(saved part) error { return p.check(ctx, saved) }, nil
}

func checkNotEmpty(ctx context.Context, r repository) error {
	for _, err := range r.client.List(ctx, r.place.Path()) {
		return err
	}
	return lack("all objects")
}

func checkArchiveInfo(ctx context.Context, r repository) error {
	for _, name := range []string{archiveInfo, archiveInfo + ".copy"} {
		content, err := r.read(ctx, name, maxInfoFile)
		if err != nil && !errs.Is(err, errs.NotFound) {
			return err
		}
		if len(content) > 0 {
			return nil
		}
	}
	return lack("the object " + archiveInfo)
}

func (p *pgRepository) add(name string, size int64) {
	label, file, _ := strings.Cut(strings.TrimPrefix(name, backupDir), "/")
	switch {
	case size == 0:
	case strings.HasPrefix(file, "backup.manifest"):
		p.manifests[label] = true
	default:
		p.bytes[label] += size
	}
}

func (p *pgRepository) check(ctx context.Context, saved part) error {
	var target lsn
	hasTarget := target.UnmarshalText([]byte(saved.database.GetLsn())) == nil
	timeline := saved.database.GetTimeline()
	for _, b := range slices.Backward(p.backups) {
		switch {
		case !hasTarget:
			return cmp.Or(p.checkBase(b), p.wal.check(ctx, b, b.Stop-1, b.timeline()))
		case b.Stop <= target && b.timeline() <= timeline:
			return cmp.Or(p.checkBase(b), p.wal.check(ctx, b, target, timeline))
		}
	}
	return lack("a base backup from before it")
}

func (p *pgRepository) checkBase(base baseBackup) error {
	if !p.manifests[base.label] {
		return lackf("the base backup %.40s", base.label)
	}
	for _, label := range append([]string{base.label}, base.References...) {
		at := slices.IndexFunc(p.backups, func(b baseBackup) bool { return b.label == label })
		if at < 0 || p.bytes[label] < p.backups[at].Bytes {
			return lackf("files of the base backup %.40s", label)
		}
	}
	return nil
}

// readBackupInfo reads the list of base backups, or its copy, as pgBackRest does.
func readBackupInfo(ctx context.Context, r repository) ([]baseBackup, error) {
	for _, name := range []string{backupInfo, backupInfo + ".copy"} {
		sealed, err := r.read(ctx, name, maxInfoFile)
		if err != nil && !errs.Is(err, errs.NotFound) && !isLack(err) {
			return nil, err
		}
		if bytes.HasPrefix(sealed, []byte(formatMagic)) {
			return nil, errOtherFormat
		}
		if backups, isSound := parseBackupInfo(decryptSalted(sealed, r.password())); isSound {
			return backups, nil
		}
	}
	return nil, lack("the object " + backupInfo)
}

// parseBackupInfo reads an INI file, in which the lines of one section have labels and JSON objects.
func parseBackupInfo(text string) (backups []baseBackup, isSound bool) {
	section := ""
	for line := range strings.SplitSeq(text, "\n") {
		label, value, isEntry := strings.Cut(line, "=")
		switch {
		case strings.HasPrefix(line, "["):
			section = line
		case isEntry && section == "[backup:current]":
			b := baseBackup{label: label}
			if json.Unmarshal([]byte(value), &b) != nil {
				return nil, false
			}
			backups = append(backups, b)
		}
	}
	return backups, strings.Contains(text, "\nbackrest-checksum=")
}

// decryptSalted is "openssl enc -d -aes-256-cbc -md sha1", except that it leaves the padding. It returns "" for
// malformed input.
func decryptSalted(sealed []byte, password string) string {
	const saltSize, keySize = 8, 32
	rest, hasMagic := bytes.CutPrefix(sealed, []byte("Salted__"))
	if !hasMagic || len(rest) < saltSize || (len(rest)-saltSize)%aes.BlockSize != 0 {
		return ""
	}
	salt, text := rest[:saltSize], rest[saltSize:]
	var derived, digest []byte
	for len(derived) < keySize+aes.BlockSize {
		sum := sha1.Sum(slices.Concat(digest, []byte(password), salt))
		digest = sum[:]
		derived = append(derived, digest...)
	}
	block, _ := aes.NewCipher(derived[:keySize]) // The size is valid.
	cipher.NewCBCDecrypter(block, derived[keySize:keySize+aes.BlockSize]).CryptBlocks(text, text)
	return string(text)
}
