package client

import (
	"context"
	"errors"
)

// Errors about bundles, for use with errors.Is.
var (
	// ErrBundleUnsupported: a controller, or each host that could run the job, is too old for bundles.
	// StoreBundle and Submit return it. SubmitOptions.Files works with them.
	ErrBundleUnsupported = errors.New("bundles are not supported")
	// ErrBundleNoRoom: the bundle exceeds a limit, or the disks of the controllers are full.
	ErrBundleNoRoom = errors.New("no room for the bundle")
	// ErrBundleMissing: Submit named a bundle that the cluster does not have for this owner. Store it again.
	ErrBundleMissing = errors.New("the bundle is not stored")
	// ErrBundleLost: no controller has the files of the job any more.
	ErrBundleLost = errors.New("the bundle is lost")
)

// BundleSource is a bundle to store.
type BundleSource struct {
	Manifest []byte
	// Object returns the object with this SHA-256. It is called concurrently. StoreBundle wraps its error.
	Object func(sum [32]byte) ([]byte, error)
}

// BundleOptions are the options of StoreBundle.
type BundleOptions struct {
	// Submitter must be that of the jobs; "": that of the client.
	Submitter string
	// Progress, if not nil, is called after each step, never concurrently.
	Progress func(BundleProgress)
}

// BundleProgress is the state of an upload, in bytes.
type BundleProgress struct {
	// Sent of Total have been sent. Total excludes what the cluster already had.
	Sent, Total int64
	// Pending is what other controllers must still receive, after all has been sent.
	Pending int64
}

// StoredBundle is the result of StoreBundle.
type StoredBundle struct {
	ID   string // for SubmitOptions.Bundle
	Sent int64  // bytes
}

// StoreBundle sends the objects that the cluster lacks, and returns when a majority of the controllers has
// the bundle on disk.
func (c *Client) StoreBundle(ctx context.Context, source BundleSource, o BundleOptions) (StoredBundle, error) {
	return StoredBundle{}, ErrBundleUnsupported
}

// BundleObject returns an object of the bundle of a job, after it has checked its hash.
func (c *Client) BundleObject(ctx context.Context, jobID, sum string) ([]byte, error) {
	return nil, ErrBundleUnsupported
}
