package api

import (
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func (s *server) storageRoutes() []route {
	return []route{{
		// The read-only viewer role is enough: viewers already see each user's GPU time, and this
		// route adds only each user's total disk usage, never file paths.
		pattern: "GET /v1/storage", role: model.RoleViewer, show: s.listStorage, contacts: true,
		summary: "List the disks that jobs write to, with their free space and the usage by user. Unless a host's state is reported, its disks are unknown.",
		query:   []parameter{{"host", "list only this host", ""}}, response: wire.Storage{},
		codes: []command.Code{wire.CodeNotFound},
	}}
}

func (s *server) listStorage(v *view, r *http.Request, _ auth.Identity) (any, error) {
	agents := v.Agents()
	if host := r.URL.Query().Get("host"); host != "" {
		if agents = []*model.Agent{v.Agent(host)}; agents[0] == nil {
			return nil, noSuchVolumeHost(host)
		}
	}
	var reports map[string]*wire.StorageReport
	if len(agents) > 0 {
		hosts := make([]string, len(agents))
		for i, a := range agents {
			hosts[i] = a.Host
		}
		releaseSlot(r.Context(), len(hosts)*hostRequestBytes) // let other reads run while a follower asks the leader
		reports = s.backend.Storage(r.Context(), hosts)
		if err := takeSlot(r.Context()); err != nil {
			return nil, err
		}
	}
	out := wire.Storage{Hosts: make([]wire.HostStorage, len(agents))}
	var totals wire.StorageTotals
	for i, a := range agents {
		out.Hosts[i] = v.hostStorage(a, reports[a.Host])
		out.Partial = out.Partial || out.Hosts[i].State != wire.StorageReported
		for _, d := range out.Hosts[i].Disks {
			totals.Add(d)
		}
	}
	out.Users, out.Partial = totals.Users(), out.Partial || totals.Partial
	return out, nil
}

// hostStorage describes the disks of a host. report is nil if the host has sent none.
func (v *view) hostStorage(a *model.Agent, report *wire.StorageReport) wire.HostStorage {
	switch {
	case a.Silent:
		return wire.HostStorage{Host: a.Host, State: wire.StorageUnreachable}
	case report == nil:
		return wire.HostStorage{Host: a.Host, State: wire.StoragePending}
	}
	disks := slices.Clone(report.Disks)
	for i := range disks {
		disks[i].Usage = slices.Clone(disks[i].Usage)
		for k, u := range disks[i].Usage {
			disks[i].Usage[k].MeasuredAt = u.MeasuredAt.UTC()
		}
	}
	return wire.HostStorage{Host: a.Host, State: wire.StorageReported, Disks: disks, PausedUsers: v.PausedUsers(a.Host)}
}

// diskWarning returns a warning if the submitter of j is filling a disk, or "". Jobs that only
// transfer files (rc cp) get no warning, because they are how users save and move their data.
func (s *server) diskWarning(j *model.Job) string {
	if j.Kind == model.KindCopy {
		return ""
	}
	return s.backend.DiskWarning(j.Submitter)
}
