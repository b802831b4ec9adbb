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
	"fmt"
	"path"
	"regexp"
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
	archiveInfo = "archive/db/archive.info"
	maxInfoFile = 16 << 20 // bytes
)

var segmentObject = regexp.MustCompile(`^([0-9A-F]{8})([0-9A-F]{16})-[0-9a-f]{40}`)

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

// lsn is a position in the WAL.
type lsn uint64

func (l *lsn) UnmarshalText(text []byte) error {
	var high, low uint32
	_, err := fmt.Sscanf(string(text), "%X/%X", &high, &low)
	*l = lsn(high)<<32 | lsn(low)
	return err
}

// segment returns the name of the segment with the position, without its timeline.
func (l lsn) segment(size lsn) string { return fmt.Sprintf("%08X%08X", l>>32, l%(1<<32)/size) }

// pgRepository is what a repository of pgBackRest has.
type pgRepository struct {
	backups   []baseBackup        // oldest first
	bytes     map[string]int64    // of the objects of each backup, by its label
	manifests map[string]bool     // by labels
	timelines map[string][]uint64 // of the segments with each name
}

// openPgBackRest returns the check of a single backup.
func openPgBackRest(ctx context.Context, r repository) (func(part) error, error) {
	// pgBackRest writes this object after those that it names, so it is read before the listing.
	backups, infoErr := readBackupInfo(ctx, r)
	if infoErr != nil && !errors.As(infoErr, new(lack)) {
		return nil, infoErr
	}
	objects, err := r.list(ctx, "")
	switch {
	case err != nil:
		return nil, err
	case len(objects) == 0:
		return nil, lack("all objects")
	case infoErr != nil:
		return nil, infoErr
	case objects[archiveInfo]+objects[archiveInfo+".copy"] == 0:
		return nil, lack("the object " + archiveInfo)
	}
	p := &pgRepository{backups, map[string]int64{}, map[string]bool{}, map[string][]uint64{}}
	for name, size := range objects {
		p.add(name, size)
	}
	return p.check, nil
}

func (p *pgRepository) add(name string, size int64) {
	below, isOfBackup := strings.CutPrefix(name, backupDir)
	label, file, _ := strings.Cut(below, "/")
	segment := segmentObject.FindStringSubmatch(path.Base(name))
	switch {
	case size == 0:
	case isOfBackup && strings.HasPrefix(file, "backup.manifest"):
		p.manifests[label] = true
	case isOfBackup:
		p.bytes[label] += size
	case segment != nil:
		timeline, _ := strconv.ParseUint(segment[1], 16, 32) // The pattern allows only digits.
		p.timelines[segment[2]] = append(p.timelines[segment[2]], timeline)
	}
}

func (p *pgRepository) check(saved part) error {
	var target lsn
	hasTarget := target.UnmarshalText([]byte(saved.database.GetLsn())) == nil
	timeline := saved.database.GetTimeline()
	for _, b := range slices.Backward(p.backups) {
		switch {
		case !hasTarget:
			return cmp.Or(p.checkBase(b), p.checkWAL(b, b.Stop-1, b.timeline()))
		case b.Stop <= target && b.timeline() <= timeline:
			return cmp.Or(p.checkBase(b), p.checkWAL(b, target, timeline))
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

// checkWAL looks for the segments from the start of a backup to a position. Databases have segments of 4 MiB or, from
// earlier releases, of 16 MiB. The name of the first segment nearly always shows which.
func (p *pgRepository) checkWAL(base baseBackup, target lsn, timeline uint64) error {
	var failures []error
	for _, size := range []lsn{4 << 20, 16 << 20} {
		if !strings.HasSuffix(base.FirstSegment, base.Start.segment(size)) {
			continue
		}
		err := p.checkSegments(base, target, timeline, size)
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return cmp.Or(append(failures, errDamaged(backupInfo))...)
}

func (p *pgRepository) checkSegments(base baseBackup, target lsn, timeline uint64, size lsn) error {
	leadsThere := func(t uint64) bool { return t >= base.timeline() && t <= timeline }
	for at := base.Start - base.Start%size; at <= target; at += size {
		if !slices.ContainsFunc(p.timelines[at.segment(size)], leadsThere) {
			return lackf("the WAL segment %08X%s", timeline, at.segment(size))
		}
	}
	return nil
}

// readBackupInfo reads the list of base backups, or its copy, as pgBackRest does.
func readBackupInfo(ctx context.Context, r repository) ([]baseBackup, error) {
	for _, name := range []string{backupInfo, backupInfo + ".copy"} {
		sealed, err := r.read(ctx, name, maxInfoFile)
		if err != nil && !errs.Is(err, errs.NotFound) && !errors.As(err, new(lack)) {
			return nil, err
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
