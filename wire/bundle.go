package wire

// Bundle identifies the files that a job starts with. See model.Bundle.
type Bundle struct {
	ID    string `json:"id"`
	Files int64  `json:"files"`
	Bytes int64  `json:"bytes"`
	// Commit is the Git commit that was checked out. Modified is set if the files differ from it.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
}

// BundleState is the response to POST /v1/bundles and POST /v1/bundles/{id}/store.
type BundleState struct {
	ID string `json:"id"`
	// Missing are the objects that the client must send, by their SHA-256.
	Missing []string `json:"missing,omitempty"`
	// Stored is set once a quorum of controllers has the bundle on disk, so that a job can refer to
	// it.
	Stored bool `json:"stored"`
	// PendingBytes is how much data other controllers must still receive before Stored is set.
	PendingBytes int64 `json:"pending_bytes,omitempty"`
}

// ObjectMediaType is the media type of the manifest and the other objects of a bundle.
const ObjectMediaType = "application/octet-stream"

// Codes of errors about bundles.
const (
	CodeBundleUnsupported = "bundle_unsupported" // 409: a controller, or each host that could run the job, is too old
	CodeBundleTooLarge    = "bundle_too_large"   // 413: larger than the limit for one bundle
	CodeBundleShareUsed   = "bundle_share_used"  // 409: the owner's bundles in use leave no room for this one
	CodeDiskFull          = "disk_full"          // 507: the controllers have no space for the bundle
	CodeBundleMissing     = "bundle_missing"     // 409: the bundle is not stored for this owner; upload it again
	CodeBundleLost        = "bundle_lost"        // 410: no controller has the object any more
)
