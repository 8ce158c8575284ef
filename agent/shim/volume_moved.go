package shim

import (
	"fmt"
	"strings"

	"rcd/agent/samepath"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/textfmt"
)

// movedError returns advice if a volume is missing because rc volume move has retired it, and otherwise nil.
func (s Spec) movedError(failure *samepath.VolumeError) error {
	root := managedRoot(failure.Volume.Dir)
	if failure.Problem != samepath.DirMissing || root == "" {
		return nil
	}
	var marker *volumedir.Marker
	_ = s.User.Do(func() (err error) { // without a marker, the advice for a missing volume applies
		marker, err = volumedir.ReadMarker(root)
		return err
	})
	if marker == nil {
		return nil
	}
	path, hosts := failure.Volume.Path, textfmt.Chars(oneLine(strings.Join(marker.To, ", ")), maxMovedHosts)
	typed := textfmt.ShellWord(s.typedPath(path))
	if marker.Pending {
		return fmt.Errorf("volume %q is being moved from %s to %s; wait for that command, or finish it with: rc volume move %s %s",
			path, s.Site.Host, hosts, textfmt.ShellWord(textfmt.Chars(marker.To[0], maxMovedHosts)), typed)
	}
	return fmt.Errorf("volume %q has moved from %s to %s; name that host in --volume, or update the project's location with: rc volume add %s", path, s.Site.Host, hosts, typed)
}

// maxMovedHosts limits the length of the host list in a job's reason, in characters. The list comes
// from the marker file, which the user can edit.
const maxMovedHosts = 256
