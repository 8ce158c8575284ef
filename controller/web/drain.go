package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// drainVolumesTimeout exceeds the 3 s that the leader waits for a host.
	drainVolumesTimeout = 5 * time.Second
	// shownDrainVolumes is the most volumes, or results, that the drain page lists. A longer list would
	// push the form below it out of view.
	shownDrainVolumes = 10
)

// drainPage is the form that drains a host. It is a page of its own because listing volumes is too
// expensive for the host's page.
type drainPage struct {
	Name     string
	Plan     *wire.DrainPlan
	MayDrain bool
	Volumes  drainedVolumeList // empty in a refresh, which keeps the list of the first load
	Results  drainedResultList // likewise
}

// drainedResultList has the results that only the host has.
type drainedResultList struct {
	First       []wire.UnstoredResults
	More        int // the number of jobs that are omitted
	Unreachable bool
	Unknown     bool
}

type drainedVolumeList struct {
	At      time.Time // when the host was asked
	First   []drainedVolume
	More    int    // the number of volumes that are omitted
	Unknown string // why the list may be incomplete
}

type drainedVolume struct{ Owner, Dir, Note string }

func (v *visit) confirmDrain() (any, error) {
	p := drainPage{Name: v.r.PathValue("name"), MayDrain: !v.stale}
	v.title = "Drain " + p.Name
	if !v.admin() {
		return nil, &client.APIError{Status: http.StatusForbidden, Code: wire.CodeForbidden, Message: "Only an administrator can drain a host."}
	}
	var err error
	if p.Plan, err = v.DrainPlan(v.ctx, p.Name); err != nil {
		return nil, err
	}
	if !isRefresh(v.r) {
		var listing sync.WaitGroup // both wait for the host
		listing.Go(func() { p.Results = v.listDrainedResults(p.Name) })
		p.Volumes = v.listDrainedVolumes(p.Name)
		listing.Wait()
	}
	return p, nil
}

// listDrainedResults is like listDrainedVolumes, for results.
func (v *visit) listDrainedResults(name string) drainedResultList {
	if v.stale {
		return drainedResultList{Unknown: true}
	}
	all, unreachable, err := v.OnlyOnHost(v.ctx, name)
	first := all[:min(len(all), shownDrainVolumes)]
	return drainedResultList{First: first, More: len(all) - len(first), Unreachable: unreachable, Unknown: err != nil}
}

// listDrainedVolumes asks a host for its volumes. It reports an error in the list, because the drain
// must remain possible.
func (v *visit) listDrainedVolumes(name string) drainedVolumeList {
	list := drainedVolumeList{At: v.now(), Unknown: "the controllers did not return it"}
	if v.stale {
		return list
	}
	ctx, cancel := context.WithTimeout(v.ctx, drainVolumesTimeout)
	defer cancel()
	inventory, err := v.Volumes(ctx, wire.VolumesRequest{AllUsers: true, Host: name})
	if err != nil || len(inventory.Hosts) != 1 {
		return list
	}
	host := inventory.Hosts[0]
	list.Unknown = ""
	if host.State != wire.InventoryComplete {
		list.Unknown = cmp.Or(host.Message, "the host did not return it")
	}
	all := drainedVolumes(host)
	list.First = all[:min(len(all), shownDrainVolumes)]
	list.More = len(all) - len(list.First)
	return list
}

// drainedVolumes returns the volumes that a host has listed, largest first, and then those that only
// the job history knows.
func drainedVolumes(host wire.HostVolumes) (all []drainedVolume) {
	bytes := func(v wire.StoredVolume) int64 { return cmp.Or(v.Size, &wire.VolumeSize{}).Bytes }
	slices.SortStableFunc(host.Volumes, func(a, b wire.StoredVolume) int { return cmp.Compare(bytes(b), bytes(a)) })
	for _, v := range host.Volumes {
		shown := drainedVolume{Owner: v.Owner, Dir: v.Dir}
		switch {
		case v.Size == nil:
		case v.Size.Partial:
			shown.Note = "at least " + textfmt.Size(v.Size.Bytes)
		default:
			shown.Note = textfmt.Size(v.Size.Bytes)
		}
		all = append(all, shown)
	}
	for _, r := range host.Recorded {
		if !r.AnyHost {
			all = append(all, drainedVolume{Owner: r.Owner, Dir: r.Dir, Note: "according to the job history"})
		}
	}
	return all
}
