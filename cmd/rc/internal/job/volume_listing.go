package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/filecopy"
	"rcd/model"
	"rcd/wire"
)

// This file asks the hosts of a volume which files it has, when no fetch has recorded that.

const (
	// volumeListingTimeout keeps a host that has just failed from blocking a submission.
	volumeListingTimeout = 30 * time.Second
	// maxListedByName keeps the request small. For more files, the whole volume is listed.
	maxListedByName = 100
)

func (r *Tracker) listerOf(v model.Volume) localchanges.VolumeLister {
	return func(names []string) (listed []filecopy.OfferedFile, _ error) {
		ctx, cancel := context.WithTimeout(r.ctx, volumeListingTimeout)
		defer cancel()
		hosts, err := r.Client.Hosts(ctx)
		if err != nil {
			return nil, err
		}
		hosts = slices.DeleteFunc(hosts, func(h wire.Host) bool {
			return !v.IsOn(h.Name) || len(h.Devices) == 0 || h.State == wire.HostUnreachable
		})
		if len(hosts) == 0 {
			return nil, errors.New("none of its hosts is reachable")
		}
		if len(v.Hosts) == 0 { // all hosts share the directory
			hosts = hosts[:1]
		}
		if len(names) > maxListedByName {
			names = []string{"."}
		}
		var parts filecopy.VolumeParts
		for _, name := range names {
			parts.Named = append(parts.Named, []byte(name))
		}
		for _, h := range hosts {
			err := r.onHost(ctx, client.CopyOptions{DeviceID: h.Devices[0], Submitter: r.Submitter}, func(conn io.ReadWriteCloser, o filecopy.Options) error {
				offer, err := filecopy.RequestVolume(ctx, conn, v.Dir, parts, o)
				if err == nil {
					listed = slices.AppendSeq(listed, offer.Files())
					offer.Finish()
				}
				if errors.Is(err, filecopy.ErrNotFound) {
					return nil
				}
				return err
			})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", h.Name, err)
			}
		}
		return listed, nil
	}
}
