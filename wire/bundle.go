package wire

// Bundle names the files with which a job starts; see model.Bundle.
type Bundle struct {
	ID    string `json:"id"`
	Files int64  `json:"files"`
	Bytes int64  `json:"bytes"`
	// Commit is the commit of git that was checked out. Modified: the files differ from it.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
}

// BundleState is the response to POST /v1/bundles and POST /v1/bundles/{id}/store.
type BundleState struct {
	ID string `json:"id"`
	// Missing are the objects that the client must send, by their SHA-256.
	Missing []string `json:"missing,omitempty"`
	// Stored: a majority of the controllers has the bundle on disk, so a job can name it.
	Stored bool `json:"stored"`
	// PendingBytes is how much other controllers must still receive until then.
	PendingBytes int64 `json:"pending_bytes,omitempty"`
}

// ObjectMediaType is the media type of the manifest and the other objects of a bundle.
const ObjectMediaType = "application/octet-stream"

// Codes of errors about bundles.
const (
	CodeBundleUnsupported = "bundle_unsupported" // 409: a controller, or each host that could run the job, is too old
	CodeBundleTooLarge    = "bundle_too_large"   // 413: larger than the limit for one bundle
	CodeBundleShareUsed   = "bundle_share_used"  // 409: the needed bundles of the owner leave no room for it
	CodeDiskFull          = "disk_full"          // 507: the controllers have no room for it
	CodeBundleMissing     = "bundle_missing"     // 409: the cluster does not have it for this owner; upload it again
	CodeBundleLost        = "bundle_lost"        // 410: no controller has the object any more
)
