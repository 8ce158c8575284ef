package api

import (
	"context"
	"errors"

	"rcd/fsm"
	"rcd/internal/bundle"
	"rcd/wire"
)

// The errors of a BundleBackend wrap one of these, or bundle.ErrInvalid for a manifest or an object that
// no client sends. Their texts are complete messages for the user. After any other error, the caller
// retries.
var (
	// ErrBundleTooLarge means that a bundle exceeds the setting for one bundle.
	ErrBundleTooLarge = errors.New("the files are too large")
	// ErrBundleShare means that the other bundles of the owner leave too little of the owner's share.
	ErrBundleShare = errors.New("your share of the space for files is used")
	// ErrBundleNoRoom means that fewer than a majority of the voters have room for a bundle.
	ErrBundleNoRoom = errors.New("the controllers have no room for the files")
	// ErrBundleMissing means that the upload must begin again.
	ErrBundleMissing = errors.New("the files are not stored on the controllers")
	// ErrBundleLost means that every member has responded that it lacks an object.
	ErrBundleLost = errors.New("no controller has the files of the job")
	// ErrNotInBundle means that the manifest does not list an object.
	ErrNotInBundle = errors.New("the object is not a part of the bundle")
)

// BundleBackend is a Backend that stores bundles. owner is any text that differs between owners. Every
// method may be called concurrently, can be repeated, and returns soon after its context ends. Only the
// leader calls the first four.
type BundleBackend interface {
	// BeginBundle checks the limits, reserves room, and returns the objects that are to be uploaded. The
	// ID of the bundle is the sum of the manifest.
	BeginBundle(ctx context.Context, owner string, manifest []byte) (missing []bundle.Sum, err error)

	// PutBundleObject checks and stores an object of a bundle that was begun.
	PutBundleObject(ctx context.Context, owner string, id, sum bundle.Sum, object []byte) error

	// StoreBundle makes the other voters fetch an uploaded bundle. It returns when a majority has it on
	// disk, at the latest after a few seconds.
	StoreBundle(ctx context.Context, owner string, id bundle.Sum) (BundleProgress, error)

	// ConfirmBundle returns the size of the files if a quorum has the bundle on disk. Those
	// controllers retain it for a few minutes, so that the caller can submit the job that uses it.
	ConfirmBundle(ctx context.Context, owner string, id bundle.Sum) (bytes int64, err error)

	// BundleObject returns a checked object of a bundle, from this or another controller. The manifest is
	// the object whose sum is id.
	BundleObject(ctx context.Context, owner string, id, sum bundle.Sum) ([]byte, error)
}

// ResultsBackend is a BundleBackend that stores the results of jobs, too.
type ResultsBackend interface {
	BundleBackend

	// MissingBundles returns the IDs of which no controller has a complete copy. Only the leader
	// calls it.
	MissingBundles(ctx context.Context, owner string, ids []bundle.Sum) ([]bundle.Sum, error)
}

// LastCopyBackend is a ResultsBackend that protects the last copies of results. Only the leader calls its methods.
type LastCopyBackend interface {
	ResultsBackend

	// BeginNeededBundle is BeginBundle for files that an unfinished job needs. If nothing else makes room, it
	// evicts last copies, and records that in the lease table.
	BeginNeededBundle(ctx context.Context, owner string, manifest []byte) (missing []bundle.Sum, err error)

	// CheckBundle returns nil if a majority of the voters has a bundle on disk. These evict it only after they
	// have read the lease table again.
	CheckBundle(ctx context.Context, owner string, id bundle.Sum) error
}

// SpareBackend is a BundleBackend that supports best-effort uploads into free disk space. Only the
// leader calls its method.
type SpareBackend interface {
	BundleBackend

	// BeginSpareBundle is like BeginBundle, but evicts only superseded results. leave is the number
	// of bytes that must remain free for results in the owner's storage share.
	BeginSpareBundle(ctx context.Context, owner string, manifest []byte, leave int64) (missing []bundle.Sum, err error)
}

// OfferBackend is a BundleBackend that caches objects, so that a later submission need not upload
// them. Only the leader calls its method.
type OfferBackend interface {
	// Offers returns a backend whose uploads evict no results, and can be evicted at any time.
	Offers() BundleBackend
}

// PurgeBackend is a BundleBackend that deletes bundles on request. Only the leader calls its method.
type PurgeBackend interface {
	// Purge deletes an owner's bundles on all controllers, including earlier saves and cached
	// uploads. It skips bundles that are in use or listed in users. The result describes only the
	// bundles in ids.
	Purge(ctx context.Context, owner string, ids []string, users []fsm.BundleUser) wire.Purge
}

// BundleProgress is the result of BundleBackend.StoreBundle.
type BundleProgress struct {
	Stored bool
	// Bytes is how much of Total, the size of the objects, a majority of the voters has.
	Bytes, Total int64
}
