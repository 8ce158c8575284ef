package setupenv

import (
	"fmt"
	"os"
	"path/filepath"

	"rcd/internal/disk/nospace"
	"rcd/internal/disk/room"
	"rcd/internal/text/textfmt"
)

// spaceTailBytes is how much of the end of a failed build's output is searched for disk space
// errors.
const spaceTailBytes = 8 << 10

// explainNoSpace tells the user which disk was full if a build failed for lack of space, because
// installers rarely say so. Call it after removing the build, which frees space for the message.
// The installer's own error may be missing from the job's log, which can be on the same disk.
func (j *job) explainNoSpace(err error, output []byte) {
	dir := filepath.Dir(j.Store)
	switch nospace.In(string(output[max(len(output)-spaceTailBytes, 0):]) + "\n" + err.Error()) {
	case nospace.Quota:
		j.say("disk quota exceeded while building the environment in %s", dir)
	case nospace.Disk:
		j.say("no space left on device while building the environment in %s", describeDisks(dir, os.TempDir()))
	}
}

// describeDisks returns dir with its free space. It adds temp, where pip unpacks its downloads, if
// that is on another disk with less space.
func describeDisks(dir, temp string) string {
	disk, err := room.Stat(dir)
	if err != nil || !disk.HasSize() {
		return dir
	}
	text := fmt.Sprintf("%s (%s free after removing the build)", dir, textfmt.Size(disk.Free.Bytes))
	other, err := room.Stat(temp)
	if err == nil && other.Device != disk.Device && other.Free.Bytes < disk.Free.Bytes {
		text += fmt.Sprintf(", with temporary files in %s (%s free)", temp, textfmt.Size(other.Free.Bytes))
	}
	return text
}
