package failure

// SyncedCopy is what rc volume sync changed in one copy of a volume. It counts files and symlinks.
type SyncedCopy struct {
	Path      string `json:"path"`
	Host      string `json:"host"`
	Added     int    `json:"added"`
	Replaced  int    `json:"replaced"`
	Deleted   int    `json:"deleted"`
	SentBytes int64  `json:"sent_bytes"`
}
