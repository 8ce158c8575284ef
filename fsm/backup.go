package fsm

import (
	"bufio"
	"io"

	"rcd/internal/codec"
)

// snapshotBackup is the kind of the record before the snapshot in a backup.
const snapshotBackup uint16 = 3

// BackupHeader is what a backup contains in addition to the lease table.
type BackupHeader struct {
	Cluster string `cbor:"1,keyasint"` // ID of the cluster, as its agents know it
	// Secret is that of the cluster. With it, a new cluster has the CA that agents and clients trust.
	Secret  string `cbor:"2,keyasint"`
	Node    string `cbor:"3,keyasint"` // controller that has written the backup
	Build   string `cbor:"4,keyasint"` // its version
	SavedMS int64  `cbor:"5,keyasint"` // by its clock, Unix milliseconds
	// Links are those of pki.Keyring. With them, agents and clients that know an earlier CA trust the new cluster, too.
	Links [][]byte `cbor:"6,keyasint,omitempty"`
}

// WriteBackup writes the header and a snapshot of the view.
func (v *View) WriteBackup(w io.Writer, h BackupHeader) error {
	out := &recordWriter{w: bufio.NewWriter(w)}
	out.write(snapshotBackup, &h)
	if out.err == nil {
		out.err = out.w.Flush()
	}
	if out.err != nil {
		return out.err
	}
	_, err := (&Snapshot{view: v}).WriteTo(w)
	return err
}

// ReadBackupHeader reads the header of a backup. The rest of r is the snapshot. The error wraps
// ErrSnapshot, or is that of r.
func ReadBackupHeader(r *bufio.Reader) (h BackupHeader, err error) {
	return h, readInto(r, snapshotBackup, &h)
}

// ReadBackup reads a backup and verifies its digest. The errors are those of Machine.Restore.
func ReadBackup(r io.Reader) (BackupHeader, *View, error) {
	in := bufio.NewReader(r)
	h, err := ReadBackupHeader(in)
	if err != nil {
		return h, nil, err
	}
	v, _, err := readSnapshot(in, featureLevel)
	return h, v, err
}

// IsNewerBackup reports whether r is a complete backup with a higher feature level than this build supports. It
// verifies that no record is missing. The digest cannot be verified, because it needs the decoded rows.
func IsNewerBackup(r io.Reader) bool {
	in := bufio.NewReader(r)
	var header headerRecord
	for rows := uint64(0); ; {
		kind, body, err := readRecord(in)
		switch {
		case err != nil:
			return false
		case kind >= rowKind:
			rows++
		case kind == snapshotHeader:
			if codec.UnmarshalKnown(body, &header) != nil {
				return false
			}
		case kind == snapshotTrailer:
			var trailer trailerRecord
			return codec.UnmarshalKnown(body, &trailer) == nil && trailer.Rows == rows && header.Feature > featureLevel
		}
	}
}
