package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file lists the volumes that hosts store, whichever project they belong to. It works without
// a project, so Session.File may be nil.

// StoredRow is a volume's directory on a host. A row with a nil StoredVolume is a placeholder for
// any volumes that the host could not list.
type StoredRow struct {
	Host string `json:"host"`
	// State is the volume's state, or Unknown for a placeholder row.
	State string `json:"state"`
	*wire.StoredVolume
	// SharedWith are the other hosts that list the same directory, as with homes on NFS.
	SharedWith []string `json:"shared_with,omitempty"`
	Message    string   `json:"message,omitempty"` // the problem and the next step

	// recorded is set only in a placeholder row. It lists the volumes that jobs are known to have
	// used on the host. The cluster sends this list only to administrators.
	recorded []wire.RecordedVolume
}

// isAmong reports whether r is one of rows. It compares StoredVolume pointers, so r and rows must
// come from the same listing.
func (r StoredRow) isAmong(rows []StoredRow) bool {
	return slices.ContainsFunc(rows, func(other StoredRow) bool { return other.StoredVolume == r.StoredVolume })
}

// isSameDirectory reports whether two rows probably describe the same directory, which their hosts
// share, for example in a home directory on NFS.
func (r StoredRow) isSameDirectory(other StoredRow) bool {
	return r.Dir == other.Dir && r.Inode == other.Inode
}

// markShared sets each row's SharedWith to the other hosts that list a directory with the same path
// and inode number.
func markShared(rows []StoredRow) {
	type directory struct{ dir, inode string }
	hosts := map[directory][]string{}
	for _, r := range rows {
		if r.StoredVolume != nil {
			key := directory{r.Dir, r.Inode}
			hosts[key] = append(hosts[key], r.Host)
		}
	}
	for i, r := range rows {
		if r.StoredVolume != nil {
			all := slices.Clone(hosts[directory{r.Dir, r.Inode}])
			rows[i].SharedWith = slices.DeleteFunc(all, func(host string) bool { return host == r.Host })
		}
	}
}

// hostsText lists only the first few hosts, because hundreds can share a home directory.
func hostsText(hosts []string) string {
	const maxShown = 3
	if len(hosts) > maxShown {
		return fmt.Sprintf("%s and %d more", strings.Join(hosts[:maxShown], ","), len(hosts)-maxShown)
	}
	return strings.Join(hosts, ",")
}

// Location returns HOST:DIR, as rc volume remove accepts it, or "" for a placeholder row.
func (r StoredRow) Location() string {
	if r.StoredVolume == nil {
		return ""
	}
	return r.Host + ":" + r.Dir
}

// ListAll returns the user's volumes on all hosts, or every user's for an administrator.
func (s *Session) ListAll(ctx context.Context) ([]StoredRow, error) {
	who, err := s.Cluster.Client.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	return s.listStored(ctx, who.Role == model.RoleAdmin.String())
}

func (s *Session) listStored(ctx context.Context, allUsers bool) (rows []StoredRow, _ error) {
	inventory, err := s.Cluster.Client.Volumes(ctx, wire.VolumesRequest{Submitter: s.Submitter, AllUsers: allUsers})
	if err != nil {
		return nil, err
	}
	for _, host := range inventory.Hosts {
		for _, v := range host.Volumes {
			rows = append(rows, StoredRow{Host: host.Host, State: v.State, StoredVolume: &v})
		}
		if host.State != wire.InventoryComplete {
			message := fmt.Sprintf("cannot list all volumes on %s: %s", host.Host, host.Message)
			rows = append(rows, StoredRow{Host: host.Host, State: string(Unknown), Message: message, recorded: host.Recorded})
		}
	}
	markShared(rows)
	return rows, nil
}

// StoredListing returns the table of rc volume list --all.
func StoredListing() table.Listing[StoredRow] {
	known := func(cell func(*wire.StoredVolume) string) func(StoredRow) string {
		return func(r StoredRow) string {
			if r.StoredVolume == nil {
				return ""
			}
			return cell(r.StoredVolume)
		}
	}
	return table.Listing[StoredRow]{Name: StoredRow.Location, Columns: []table.Column[StoredRow]{
		{Heading: "HOST", Cell: func(r StoredRow) string { return r.Host }},
		{Heading: "OWNER", Cell: known(func(v *wire.StoredVolume) string { return v.Owner })},
		{Heading: "ACCOUNT", In: table.WideOnly, Cell: known(func(v *wire.StoredVolume) string { return v.Account })},
		{Heading: "STATE", Cell: func(r StoredRow) string { return r.State }},
		{Heading: "FILES", In: table.WideOnly, Cell: known(filesText)},
		{Heading: "SIZE", Cell: known(sizeText)},
		{Heading: "LAST USED", Cell: known(lastUseText)},
		{Heading: "DIRECTORY", Cell: known(func(v *wire.StoredVolume) string { return v.Dir })},
		{Heading: "SHARED WITH", OmitEmpty: true, Cell: func(r StoredRow) string { return hostsText(r.SharedWith) }},
	}}
}

func filesText(v *wire.StoredVolume) string {
	if v.Size == nil {
		return ""
	}
	return strconv.FormatInt(v.Size.Files, 10)
}

func sizeText(v *wire.StoredVolume) string {
	switch {
	case v.Size == nil:
		return "measuring"
	case v.Size.Partial:
		return "at least " + textfmt.Size(v.Size.Bytes)
	}
	return textfmt.Size(v.Size.Bytes)
}

func lastUseText(v *wire.StoredVolume) string {
	if len(v.UsedBy) > 0 {
		return "in use by " + cmp.Or(v.UsedBy[0].Job, v.UsedBy[0].Service)
	}
	return human.Ago(&v.LastUsedAt, time.Now())
}
