package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"rcd/client"
	"rcd/internal/textfmt"
	"rcd/wire"
)

const (
	// drainVolumesTimeout exceeds the 3 s that the leader waits for a host.
	drainVolumesTimeout = 5 * time.Second
	// shownDrainVolumes is the most volumes that the drain page lists. A longer list would push the
	// form below it out of view.
	shownDrainVolumes = 10
)

// drainPage is the form that drains a host. It is a page of its own because listing volumes is too
// expensive for the host's page, which reloads after every change.
type drainPage struct {
	Name    string
	Volumes []drainedVolume
	More    int    // the number of volumes that are omitted
	Unknown string // why the list may be incomplete
}

type drainedVolume struct{ Owner, Dir, Note string }

func (v *visit) confirmDrain() (any, error) {
	p := drainPage{Name: v.r.PathValue("name")}
	v.title = "Drain " + p.Name
	if !v.admin() {
		return nil, &client.APIError{Status: http.StatusForbidden, Code: wire.CodeForbidden, Message: "Only an administrator can drain a host."}
	}
	ctx, cancel := context.WithTimeout(v.ctx, drainVolumesTimeout)
	defer cancel()
	inventory, err := v.Volumes(ctx, wire.VolumesRequest{AllUsers: true, Host: p.Name})
	switch {
	case errors.Is(err, client.ErrNotFound):
		return nil, err
	case err != nil || len(inventory.Hosts) != 1: // the drain must remain possible
		p.Unknown = "the controllers did not return it"
		return p, nil
	}
	host := inventory.Hosts[0]
	if host.State != wire.InventoryComplete {
		p.Unknown = cmp.Or(host.Message, "the host did not return it")
	}
	all := drainedVolumes(host)
	p.Volumes = all[:min(len(all), shownDrainVolumes)]
	p.More = len(all) - len(p.Volumes)
	return p, nil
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
