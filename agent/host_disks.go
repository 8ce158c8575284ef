package agent

import (
	"context"
	"slices"

	"rcd/agent/config"
	"rcd/agent/disks"
	"rcd/agent/fileserver"
	"rcd/agent/inventory"
	"rcd/agent/workdir"
	"rcd/wire"
)

// Storage implements session.Handler.
func (a *agent) Storage() *wire.StorageReport { return a.disks.Report() }

// jobRoots returns the roots of job directories that the configured accounts use. The two possible
// roots are on different disks if the data directory is a mount point.
func (a *agent) jobRoots() (used []string) {
	roots := workdir.RootsOf(a.config.DataDir)
	accounts, _ := a.config.Accounts() // a.accounts is not set yet; Run has already reported any error
	for runAs, as := range accounts {
		root := roots[0]
		if as.User != nil || as.PerUser || runAs == config.RunAsSubmitter {
			root = roots[1]
		}
		used = append(used, root)
	}
	if len(used) == 0 {
		return roots[:1]
	}
	slices.Sort(used)
	return slices.Compact(used)
}

// dataPlaces returns the directories of the agent that jobs fill.
func (a *agent) dataPlaces(jobRoots []string) (places []disks.Place) {
	for _, root := range jobRoots {
		places = append(places, disks.Place{Dir: root, Holds: []string{wire.HoldsResults, wire.HoldsEnvironments}})
	}
	return append(places, disks.Place{Dir: a.config.DataDir, Holds: []string{wire.HoldsLogs}})
}

// disksHost implements disks.Host.
type disksHost struct{ *agent }

func (a disksHost) Measure(ctx context.Context, r fileserver.Request) (fileserver.Finding, *fileserver.Disk) {
	return a.mounts.Measure(ctx, r)
}

func (a disksHost) Copes(device uint64) bool { return a.files.Copes(device) }

func (a disksHost) JobUsage(ctx context.Context, urgent bool) map[string][]wire.StorageUse {
	return a.files.Usage(ctx, urgent)
}

func (a disksHost) VolumeUsage(ctx context.Context, everyAccount bool, isLocal func(device uint64) bool) ([]inventory.Use, bool) {
	var more []inventory.Account
	if everyAccount {
		more = a.volumeAccounts(wire.VolumesOrder{AllUsers: true})
	}
	return a.inventory.Usage(ctx, more, isLocal)
}

func (a disksHost) ContainerDir(ctx context.Context) string { return a.engine.StorageDir(ctx) }
