package failure

import "rcd/internal/text/suggest"

// Fetched is the part of the final object about a fetch of results. Its paths begin in Directory,
// and have slashes.
type Fetched struct {
	Directory string   `json:"directory,omitempty"` // absolute; omitted if there are no results
	Written   []string `json:"written"`             // the files and links that have arrived
	Bytes     int64    `json:"bytes"`               // their size
	Sent      int64    `json:"sent"`                // the part of it that was transferred
	Unchanged int      `json:"unchanged"`           // files that were here already
	// Beside has the results that have another name, because a local file stays.
	Beside []Beside `json:"beside,omitempty"`
	// Diverted has the folders that --mirror has written to the directory with the job's name, and Deleted the
	// outputs of earlier jobs that this one has deleted.
	Diverted []Diverted `json:"diverted,omitempty"`
	Deleted  []string   `json:"deleted,omitempty"`
	// Trash is the directory that now contains Deleted, and TrashBytes the size of the whole trash.
	Trash      string `json:"trash,omitempty"`
	TrashBytes int64  `json:"trash_bytes,omitempty"`
	// Displaced lists the local entries that --force moved to the directory DisplacedTo.
	Displaced   []string `json:"displaced,omitempty"`
	DisplacedTo string   `json:"displaced_to,omitempty"`
	// Postponed are the large files that --fetch has left in the cluster.
	Postponed      int   `json:"postponed,omitempty"`
	PostponedBytes int64 `json:"postponed_bytes,omitempty"`
	Refused        int   `json:"refused,omitempty"` // files that rc never writes, as in .git
	Missing        int   `json:"missing,omitempty"` // files that could not be copied
	// Volumes lists the output volumes that were read. The other fields include their files.
	Volumes []FetchedVolume `json:"volumes,omitempty"`
}

// FetchedVolume describes what a fetch left in an output volume. Its paths start at the project's root.
type FetchedVolume struct {
	Path       string `json:"path"`
	Large      int    `json:"large,omitempty"` // files that are downloaded only by name
	LargeBytes int64  `json:"large_bytes,omitempty"`
	// Outdated lists files that were not downloaded although the local copy is out of date: backups
	// that differ, and files that would change a downloaded checkpoint.
	Outdated []string `json:"outdated,omitempty"`
	Replaced []string `json:"replaced,omitempty"` // earlier downloads that went to the trash
}

// Diverted is a folder of the results that is not in its place.
type Diverted struct {
	Folder string          `json:"folder"` // "." for the files at the top
	As     string          `json:"as"`
	Why    suggest.Message `json:"why"`
}

// Beside is a file or a directory of the results that was written under another name.
type Beside struct {
	Path string `json:"path"`
	As   string `json:"as"`
}
