package volume

import (
	"testing"

	"rcd/filecopy"
)

func TestOnlyASeparateAndCurrentCopyReplacesAnOldOne(t *testing.T) {
	copyWith := func(inode uint64, name string, seconds int64) hostCopy {
		return hostCopy{VolumeStatus: filecopy.VolumeStatus{Exists: true, Inode: inode}, tree: filecopy.VolumeTree{name: {Modified: seconds * 1e9}}}
	}
	old := copyWith(1, "ckpt", 5)
	for name, c := range map[string]struct {
		current  hostCopy
		replaces bool
	}{
		"identical":   {copyWith(2, "ckpt", 5), true},
		"rotated":     {copyWith(2, "next", 6), true},
		"shared home": {old, false},
		"outdated":    {copyWith(2, "ckpt", 4), false},
		"partial":     {copyWith(2, "log", 5), false},
		"missing":     {hostCopy{}, false},
	} {
		if err := old.checkReplacedBy(c.current, "out"); (err == nil) != c.replaces {
			t.Errorf("%s: got %v, want acceptance to be %v", name, err, c.replaces)
		}
	}
}
