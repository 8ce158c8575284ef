package job

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/filecopy"
	"rcd/model"
	"rcd/wire"
)

const (
	// maxAskedHosts limits the copy jobs of one FindDirectory, which can run for each submission.
	maxAskedHosts = 8
	// askTimeout limits how long a slow host or a hanging network file system delays it.
	askTimeout = 5 * time.Second
)

// FindDirectory asks some of the named hosts whether the user's jobs can reach the absolute path dir.
// A host that was not asked or did not answer is in neither list.
func (c Cluster) FindDirectory(ctx context.Context, names []string, dir string) (having, lacking []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	hosts, _ := c.Client.Hosts(ctx) // after an error, no host is asked
	hosts = slices.DeleteFunc(hosts, func(h wire.Host) bool {
		return !slices.Contains(names, h.Name) || h.State == wire.HostUnreachable
	})
	hosts = hosts[:min(len(hosts), maxAskedHosts)]
	statuses, errs := make([]filecopy.VolumeStatus, len(hosts)), make([]error, len(hosts))
	var requests sync.WaitGroup
	for i, h := range hosts {
		where := client.CopyOptions{DeviceID: h.Name + ":" + model.SlotName(0), Submitter: c.Config.Submitter}
		if len(h.Devices) > 0 {
			where.DeviceID = h.Devices[0]
		}
		requests.Go(func() {
			errs[i] = c.onHost(ctx, where, func(conn io.ReadWriteCloser, o filecopy.Options) (err error) {
				statuses[i], err = filecopy.InspectVolume(ctx, conn, dir, filecopy.VolumeQuery{}, o)
				return err
			})
		})
	}
	requests.Wait()
	for i, h := range hosts {
		switch {
		case errs[i] != nil:
		case statuses[i].Exists:
			having = append(having, h.Name)
		default:
			lacking = append(lacking, h.Name)
		}
	}
	return having, lacking
}
