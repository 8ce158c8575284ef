package filecopy

import (
	"errors"
	"fmt"
	"strings"

	"rcd/internal/codec"
)

// version is the version of the protocol.
const version = 1

// kind is the type of a message.
type kind byte

// The types of messages. The values are part of the protocol.
const (
	kindRequest kind = iota + 1
	kindEntries
	kindListed
	kindWant
	kindBegin
	kindData
	kindEnd
	kindDone
	kindFail
	kindNote
	kindAlive
	kindPacked // whole messages, compressed together
)

const (
	// maxMessage limits a message, without its header.
	maxMessage = 1 << 20
	// maxPath limits a path and the target of a link, as Linux does.
	maxPath = 4096
	// maxNote limits a text for the user.
	maxNote = 2 * maxPath
	// maxWanted limits the files that are requested and not yet received. It hides the delay of
	// the network for small files.
	maxWanted = 4096
	// baseWanted replaces maxWanted for a sender that does not report its limit.
	baseWanted = 256
	// maxList limits the memory for a list of files: 3 to 5 million files.
	maxList = 1 << 30
	// entryCost is the memory for an entry, in addition to its path.
	entryCost = 200
	// maxFileSize is the largest size that every supported file system can have.
	maxFileSize = 1 << 60
)

// operation is what the client requests.
type operation uint8

const (
	opPush    operation = iota + 1 // the client is the sender
	opPull                         // the client is the receiver
	opResults                      // the client receives the list of the results of the job, as data and then done
	opVolume                       // see volume.go
	opEdits                        // see edits.go
)

type request struct {
	Version   uint      `cbor:"1,keyasint"`
	Operation operation `cbor:"2,keyasint"`
	Path      []byte    `cbor:"3,keyasint"` // on the other side
	// Name is the name of the source, for a destination that is a directory to copy into.
	// It is empty if the contents of the source are copied.
	Name []byte `cbor:"4,keyasint,omitempty"`
	// Cached requests that the receiver keeps the contents for later copies.
	Cached bool `cbor:"5,keyasint,omitempty"`

	// Parts makes opPull read a volume, whose Dir is Path.
	Parts *VolumeParts `cbor:"20,keyasint,omitempty"`

	// The fields below are those of Options, for opPull.
	More        [][]byte `cbor:"6,keyasint,omitempty"`
	Patterns    bool     `cbor:"7,keyasint,omitempty"`
	FollowLinks bool     `cbor:"8,keyasint,omitempty"`

	Volume *volumeRequest `cbor:"12,keyasint,omitempty"` // for opVolume
}

// linkState is whether the target of a link exists at the source.
type linkState uint8

const (
	linkUnknown linkState = iota // an old client does not check its links
	linkWorks
	linkBroken
)

// fileType is the type of an entry.
type fileType uint8

const (
	typeFile fileType = iota + 1
	typeDir
	typeLink
)

// entry is a file, a directory or a link. The first entry of a list is the source itself, with
// the path ".". If it is a file, it is the only one.
type entry struct {
	Path     []byte    `cbor:"1,keyasint"` // relative, with slashes
	Type     fileType  `cbor:"2,keyasint"`
	Mode     uint32    `cbor:"3,keyasint,omitempty"` // permission bits
	Size     int64     `cbor:"4,keyasint,omitempty"` // of a file
	Modified int64     `cbor:"5,keyasint,omitempty"` // in Unix nanoseconds
	Target   []byte    `cbor:"6,keyasint,omitempty"` // of a link
	Sum      []byte    `cbor:"7,keyasint,omitempty"` // SHA-256 of a file, if request.Cached
	Link     linkState `cbor:"8,keyasint,omitempty"`
	// In the first entry, Name is the name of the only match of a pattern, and Several means that
	// the directory exists only in the list, and contains the sources.
	Name    []byte `cbor:"9,keyasint,omitempty"`
	Several bool   `cbor:"10,keyasint,omitempty"`
	// Unchanged: the job has started with this entry, and has not changed it.
	Unchanged bool `cbor:"11,keyasint,omitempty"`
	// Top is set in the first entry, for request.Parts.
	Top *volumeTop `cbor:"20,keyasint,omitempty"`
	// HostPath is a file on the host from which SeedVolume copies the contents. Other receivers ignore it.
	HostPath []byte `cbor:"12,keyasint,omitempty"`
	// Whole, in the first entry, keeps a new directory from appearing if any file is unreadable.
	Whole bool `cbor:"13,keyasint,omitempty"`
	// Source and Changed are recorded in a volume's manifest; see VolumeSource. Source is set only
	// in the first entry.
	Source  string `cbor:"30,keyasint,omitempty"`
	Changed int64  `cbor:"31,keyasint,omitempty"`

	origin *origin // only in the sender
}

type listed struct {
	Unread int `cbor:"1,keyasint,omitempty"` // files and directories that the sender cannot read
	Wanted int `cbor:"2,keyasint,omitempty"` // maxWanted of the sender
	// Results is for Options.Results. The host sets it only if the client has sent withResults.
	Results []byte `cbor:"3,keyasint,omitempty"`
}

// want requests the file with this index in the list, from an offset on.
type want struct {
	Index int    `cbor:"1,keyasint"`
	From  int64  `cbor:"2,keyasint,omitempty"`
	Sum   []byte `cbor:"3,keyasint,omitempty"` // of the bytes before the offset
	Quick bool   `cbor:"4,keyasint,omitempty"` // permits begin.Quick; only with From 0
}

// begin is followed by the bytes from an offset up to the size: the offset of the want, or 0 if
// the bytes before it differ.
type begin struct {
	Index    int    `cbor:"1,keyasint"`
	From     int64  `cbor:"2,keyasint,omitempty"`
	Size     int64  `cbor:"3,keyasint,omitempty"`
	Mode     uint32 `cbor:"4,keyasint,omitempty"`
	Modified int64  `cbor:"5,keyasint,omitempty"`
	Quick    bool   `cbor:"6,keyasint,omitempty"` // selects the checksum in end, see newChecksum
}

// problem is why a file was not sent completely.
type problem uint8

const (
	problemNone       problem = iota
	problemChanged            // the file changed while it was read
	problemVanished           // the file was deleted after the list was made
	problemUnreadable         // the sender has no permission, or the disk has an error
)

type end struct {
	Index   int     `cbor:"1,keyasint"`
	Sum     []byte  `cbor:"2,keyasint,omitempty"` // of the whole file
	Problem problem `cbor:"3,keyasint,omitempty"`
}

type done struct {
	Path   []byte `cbor:"1,keyasint"`           // the final destination
	Unread int    `cbor:"2,keyasint,omitempty"` // files and directories that could not be copied
	// Broken is the number of links that work at the source and not at the destination, and Example
	// the index of the first one.
	Broken  int `cbor:"3,keyasint,omitempty"`
	Example int `cbor:"4,keyasint,omitempty"`
	// Absent is the number of listed files that have not arrived. Growth is the size of the others at the
	// destination, minus the listed size of all.
	Absent int   `cbor:"6,keyasint,omitempty"`
	Growth int64 `cbor:"7,keyasint,omitempty"`
	// StaysOpen is set at the end of a list of results to confirm that the host accepts another
	// request on this connection. The host sets it only if the client has sent keepOpen.
	StaysOpen bool `cbor:"8,keyasint,omitempty"`

	Plan *SyncPlan `cbor:"30,keyasint,omitempty"` // for volumeSync
}

// code is the cause of a failure.
type code uint8

const (
	codeOther    code = iota
	codeNotFound      // ErrNotFound
	codeTarget        // ErrTarget
)

type failure struct {
	Code    code   `cbor:"1,keyasint,omitempty"`
	Text    []byte `cbor:"2,keyasint"`
	Deleted bool   `cbor:"4,keyasint,omitempty"` // ErrDeleted

	MovedTo []string `cbor:"40,keyasint,omitempty"` // the volume's new hosts; see movedError
}

var errMessage = errors.New("invalid message from the other side")

// decode decodes a message into v. It ignores unknown fields of later versions, except in a request, whose
// options must not be ignored.
func decode(data []byte, v any) error {
	unmarshal := codec.UnmarshalKnown
	if _, ok := v.(*request); ok {
		unmarshal = codec.Unmarshal
	}
	if err := unmarshal(data, v); err != nil {
		return fmt.Errorf("%w: %w", errMessage, err)
	}
	return nil
}

// check rejects entries that no sender creates. It protects against programming errors and
// excessive sizes; only os.Root protects other files.
func (e *entry) check(first bool) error {
	path := string(e.Path)
	valid := len(path) <= maxPath && len(e.Target) <= maxPath && !strings.Contains(path+string(e.Target), "\x00")
	if first {
		valid = valid && path == "." && e.Type != typeLink
	} else {
		valid = valid && isLocal(path)
	}
	valid = valid && e.Type >= typeFile && e.Type <= typeLink && (e.Type == typeLink) == (len(e.Target) > 0) &&
		e.Size >= 0 && e.Size <= maxFileSize && e.Mode&^0o777 == 0 && (len(e.Sum) == 0 || len(e.Sum) == sumSize)
	if !valid {
		return fmt.Errorf("%w: entry %q", errMessage, path)
	}
	return nil
}

// isLocal reports whether a path names something below its start, in its shortest form.
func isLocal(path string) bool {
	for part := range strings.SplitSeq(path, "/") {
		if part == "" || part == "." || part == ".." {
			return false
		}
	}
	return true
}
