package wire

// Bundle identifies a set of files that the controllers store: an uploaded project or a job's
// results. See model.Bundle.
type Bundle struct {
	ID    string `json:"id"`
	Files int64  `json:"files"`
	Bytes int64  `json:"bytes"`
	// Commit is the Git commit that was checked out. Modified is set if the files differ from it.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
}

// BundleState is the progress of an upload of files to the controllers. It is the response to POST
// /v1/bundles and POST /v1/bundles/{id}/store.
type BundleState struct {
	ID string `json:"id"`
	// Missing lists the SHA-256 hashes of the pieces of the upload that the client must still send.
	Missing []string `json:"missing,omitempty"`
	// Stored is set once a quorum of controllers has the uploaded files on disk, so that a job can
	// refer to them.
	Stored bool `json:"stored"`
	// PendingBytes is how much data other controllers must still receive before Stored is set.
	PendingBytes int64 `json:"pending_bytes,omitempty"`
}

// ObjectMediaType is the media type in which the file list (manifest) and file contents of a Bundle
// are transferred.
const ObjectMediaType = "application/octet-stream"

// Codes of errors about bundles, which are uploaded projects and jobs' stored results.
const (
	CodeBundleUnsupported = "bundle_unsupported" // 409: the cluster's feature level is too low for bundles
	CodeBundleTooLarge    = "bundle_too_large"   // 413: larger than the limit for one bundle
	CodeBundleShareUsed   = "bundle_share_used"  // 409: the owner's files in use fill their share of the storage
	CodeDiskFull          = "disk_full"          // 507: the controllers have no space for the bundle
	CodeBundleMissing     = "bundle_missing"     // 409: the bundle is not stored for this owner; upload it again
	CodeBundleLost        = "bundle_lost"        // 410: no controller has the requested data any more
)
