package wire

import (
	"maps"
	"slices"
	"strings"
)

// StorageTotals adds up the usage of disks by user. Volumes on a network share count once, however
// many hosts mount it. The zero value is empty.
type StorageTotals struct {
	users map[string]StorageUse
	// shared contains the newest measurement of each user's volumes on each file server.
	shared map[sharedVolumes]StorageUse
	// Partial is set once a disk with unmeasured data has been added.
	Partial bool
}

// sharedVolumes identifies one user's volumes on network storage. It uses the file server rather
// than the mounted share, because hosts can mount different directories of one export, as an
// automounter does. The server is enough, because all of a user's volumes are in one home
// directory.
type sharedVolumes struct{ server, user string }

// Add adds one host's report of a disk.
func (t *StorageTotals) Add(d Disk) {
	if t.users == nil {
		t.users, t.shared = map[string]StorageUse{}, map[sharedVolumes]StorageUse{}
	}
	t.Partial = t.Partial || d.Partial
	server, _, _ := strings.Cut(d.Share, ":/")
	for _, u := range d.Usage {
		// Only volumes are counted once across hosts. Job directories belong to one host, even on a
		// network share.
		if d.Share != "" && u.VolumeBytes > 0 {
			key := sharedVolumes{server, u.User}
			if last, known := t.shared[key]; !known || u.MeasuredAt.After(last.MeasuredAt) {
				t.shared[key] = StorageUse{User: u.User, VolumeBytes: u.VolumeBytes, MeasuredAt: u.MeasuredAt}
			}
			u.VolumeBytes = 0
		}
		if u.Bytes() > 0 {
			t.users[u.User] = t.users[u.User].Plus(u)
		}
	}
}

// Users returns the totals in the order of CompareStorageUse. The result is never nil.
func (t *StorageTotals) Users() []StorageUse {
	users := maps.Clone(t.users)
	for key, u := range t.shared {
		users[key.user] = users[key.user].Plus(u)
	}
	all := slices.AppendSeq([]StorageUse{}, maps.Values(users))
	slices.SortFunc(all, CompareStorageUse)
	return all
}
