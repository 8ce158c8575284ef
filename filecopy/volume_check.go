package filecopy

import (
	"context"
	"errors"
	"io"
)

// revisionVolumeChecks is the first protocol revision that supports volumeCheckClear.
const revisionVolumeChecks = 5

const volumeCheckClear volumeAction = 30

// CheckClearVolume returns a *RemoteError if a symlink or a mount would stop ClearVolume. It
// changes nothing, so a caller can check all copies of a volume before it clears any. It returns
// nil if the host is too old to support the check.
func CheckClearVolume(ctx context.Context, conn io.ReadWriteCloser, dir, below string, o Options) error {
	_, err := askVolume(ctx, conn, dir, volumeRequest{Action: volumeCheckClear, Below: []byte(below)}, nil, o)
	if remote, ok := errors.AsType[*RemoteError](err); ok && remote.revision < revisionVolumeChecks {
		return nil
	}
	return err
}
