package api

import (
	"context"
	"errors"

	"rcd/fsm"
	"rcd/internal/files/bundle"
	"rcd/wire"
)

// Errors from BundleBackend, the controllers' store for uploaded files. An error that wraps one of
// these, or bundle.ErrInvalid for malformed data, can be shown to the user as it is. Callers should
// retry after any other error.
var (
	// ErrBundleTooLarge means that the uploaded files exceed the configured size limit.
	ErrBundleTooLarge = errors.New("the files are too large")
	// ErrBundleShare means that an upload would exceed its owner's share of the controllers'
	// storage.
	ErrBundleShare = errors.New("your share of the space for files is used")
	// ErrBundleNoRoom means that no quorum of controllers has enough disk space for a bundle.
	ErrBundleNoRoom = errors.New("the controllers have no room for the files")
	// ErrBundleMissing means that a bundle is not stored, so the client must restart the upload.
	ErrBundleMissing = errors.New("the files are not stored on the controllers")
	// ErrBundleLost means that a piece of a stored file is permanently lost: every controller has
	// confirmed that it does not have the piece.
	ErrBundleLost = errors.New("no controller has the files of the job")
	// ErrNotInBundle means that a requested object (a piece of file data) is not listed in the
	// bundle's manifest.
	ErrNotInBundle = errors.New("the object is not a part of the bundle")
)

// BundleBackend is the part of a Backend that stores bundles. A bundle is an uploaded project or a
// job's result files. It consists of objects (pieces of file data, addressed by checksum) and a
// manifest that lists them. owner is an opaque key that identifies the bundle's owner. All methods are
// idempotent. Followers call only BundleObject.
type BundleBackend interface {
	// BeginBundle starts an upload. It checks the limits, reserves disk space, and returns the
	// objects that the client must send. The bundle ID is the manifest's checksum.
	BeginBundle(ctx context.Context, owner string, manifest []byte) (missing []bundle.Sum, err error)

	// PutBundleObject stores one piece of file data for the upload id, after verifying it against
	// the checksum sum. Call BeginBundle first.
	PutBundleObject(ctx context.Context, owner string, id, sum bundle.Sum, object []byte) error

	// StoreBundle tells the other voting controllers to fetch the uploaded files. It returns once a
	// quorum has them on disk, or after a few seconds with the progress so far.
	StoreBundle(ctx context.Context, owner string, id bundle.Sum) (BundleProgress, error)

	// ConfirmBundle returns the size of the files if a quorum has the bundle on disk. Those
	// controllers retain it for a few minutes, so that the caller can submit the job that uses it.
	ConfirmBundle(ctx context.Context, owner string, id bundle.Sum) (bytes int64, err error)

	// BundleObject returns the piece of bundle id that has the checksum sum, fetching it from
	// another controller if necessary, and verifies it. To read the bundle's manifest, pass id as
	// sum.
	BundleObject(ctx context.Context, owner string, id, sum bundle.Sum) ([]byte, error)

	// MissingBundles returns those of ids for which no controller has a complete copy of the files.
	MissingBundles(ctx context.Context, owner string, ids []bundle.Sum) ([]bundle.Sum, error)

	// BeginNeededBundle starts an upload like BeginBundle, for files that an unfinished job needs.
	// If necessary, it deletes saved files outside --results that a running job's host also has.
	BeginNeededBundle(ctx context.Context, owner string, manifest []byte) (missing []bundle.Sum, err error)

	// CheckBundle returns nil if a quorum of controllers has the bundle's files on disk. It also
	// makes those controllers reread the cluster state before they delete the files to free space,
	// so that they notice if the files have since become necessary.
	CheckBundle(ctx context.Context, owner string, id bundle.Sum) error

	// BeginSpareBundle starts an upload like BeginBundle, but frees space only by deleting results
	// that a newer version has replaced. After the upload, part of the owner's storage allowance
	// must remain free for later results. The last argument is the minimum size of that part, in
	// bytes.
	BeginSpareBundle(ctx context.Context, owner string, manifest []byte, leave int64) (missing []bundle.Sum, err error)

	// Offers returns a BundleBackend whose uploads go into the cache. Cached files never displace
	// stored results, and can be deleted at any time to free space.
	Offers() BundleBackend

	// Purge deletes all of an owner's stored files from all controllers, including those from
	// earlier runs of rc save and cached uploads. It skips bundles that are in use, or that a job
	// or service listed in users refers to. ids are the bundles of the job being purged, and the
	// result says what remains of them.
	Purge(ctx context.Context, owner string, ids []string, users []fsm.BundleUser) wire.Purge
}

// BundleProgress is the result of BundleBackend.StoreBundle.
type BundleProgress struct {
	Stored bool
	// Total is the size of all objects, and Bytes is how much of that a quorum has received.
	Bytes, Total int64
}
