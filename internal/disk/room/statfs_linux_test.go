//go:build linux

package room

import (
	"math"
	"testing"

	"golang.org/x/sys/unix"
)

// statfs lists the fields in the order of stat -f -c '%t %s %S %b %a %c %d'.
func statfs(fsType, bsize, frsize int64, blocks, bavail, files, ffree uint64) unix.Statfs_t {
	return unix.Statfs_t{Type: fsType, Bsize: bsize, Frsize: frsize, Blocks: blocks, Bavail: bavail, Files: files, Ffree: ffree}
}

func diskOf(s unix.Statfs_t) (d Disk) {
	d.Size, d.Free = countsOf(&s).space()
	return d
}

// Each source says how its numbers were obtained:
//
//   - measured: stat -f on Linux 7.3 with Debian 12's tools. The expected bytes are from df -B1.
//   - published: copied from somebody else's stat -f output, which does not include f_type as a number.
//   - derived: not observed as a whole.
func TestTheAnswersOfRealFileSystemsAreUnderstood(t *testing.T) {
	const (
		zfsMagic    = 0x2fc12fc1
		lustreMagic = 0x0bd00bd0
		minusOne    = math.MaxUint64
	)
	for _, c := range []struct {
		name, source string
		answer       unix.Statfs_t
		size, free   Space
		full         bool
	}{
		{
			name: "ext4", source: "measured: a new image of 1 GiB",
			answer: statfs(unix.EXT4_SUPER_MAGIC, 4096, 4096, 249195, 231986, 65536, 65525),
			size:   Space{1020702720, 65536}, free: Space{950214656, 65525},
		},
		{
			name: "ext4 without free inodes", source: "measured: mkfs.ext4 -N 128, filled with empty files",
			answer: statfs(unix.EXT4_SUPER_MAGIC, 4096, 4096, 253283, 236074, 128, 0),
			size:   Space{1037447168, 128}, free: Space{966959104, 0}, full: true,
		},
		{
			name: "XFS", source: "measured: a new image of 1 GiB",
			answer: statfs(unix.XFS_SUPER_MAGIC, 4096, 4096, 245760, 235783, 524288, 524285),
			size:   Space{1006632960, 524288}, free: Space{965767168, 524285},
		},
		{
			name: "btrfs", source: "measured: a new image of 1 GiB",
			answer: statfs(unix.BTRFS_SUPER_MAGIC, 4096, 4096, 262144, 231584, 0, 0),
			size:   Space{1073741824, unlimited}, free: Space{948568064, unlimited},
		},
		{
			name: "ZFS", source: "published: github.com/openzfs/zfs/issues/10248",
			answer: statfs(zfsMagic, 131072, 131072, 44187236, 36802779, 9438434623, 9421511664),
			size:   Space{44187236 << 17, 9438434623}, free: Space{36802779 << 17, 9421511664},
		},
		{
			name: "tmpfs", source: "measured: size=1G",
			answer: statfs(unix.TMPFS_MAGIC, 4096, 4096, 262144, 262144, 3085018, 3085017),
			size:   Space{1073741824, 3085018}, free: Space{1073741824, 3085017},
		},
		{
			name: "tmpfs without limits", source: "measured: size=0,nr_inodes=0",
			answer: statfs(unix.TMPFS_MAGIC, 4096, 4096, 0, 0, 0, 0),
			size:   Space{unlimited, unlimited}, free: Space{unlimited, unlimited},
		},
		{
			name: "overlay", source: "measured: on the XFS image",
			answer: statfs(unix.OVERLAYFS_SUPER_MAGIC, 4096, 4096, 245760, 235759, 524288, 524280),
			size:   Space{1006632960, 524288}, free: Space{965668864, 524280},
		},
		{
			name: "NFS", source: `published: notes on GitHub that contain "stat -f /ritom/scratch" (repository unknown)`,
			answer: statfs(unix.NFS_SUPER_MAGIC, 1048576, 1048576, 9723683840, 9587221309, 87003340800, 86997535922),
			size:   Space{9723683840 << 20, 87003340800}, free: Space{9587221309 << 20, 86997535922},
		},
		{
			name: "CephFS, kernel client",
			source: `published: a tutorial on GitHub that contains "ID: 2f5ea2f36fe16833" (repository unknown). ` +
				"ceph_statfs in Linux's fs/ceph/super.c confirms the -1",
			answer: statfs(unix.CEPH_SUPER_MAGIC, 4194304, 4194304, 19319, 19264, 56, minusOne),
			size:   Space{19319 << 22, unlimited}, free: Space{19264 << 22, unlimited},
		},
		{
			name:   "CephFS, FUSE client",
			source: "derived: the previous row, with the 0 free inodes that github.com/ceph/ceph/pull/23323 discusses",
			answer: statfs(unix.FUSE_SUPER_MAGIC, 4194304, 4194304, 19319, 19264, 56, 0),
			size:   Space{19319 << 22, unlimited}, free: Space{19264 << 22, unlimited},
		},
		{
			name: "Lustre",
			source: `published: a bug report on GitHub, "Particular block sizes cause task to hang when writing ` +
				`to lustre file system" (repository unknown)`,
			answer: statfs(lustreMagic, 4096, 4096, 808226981590, 291055212694, 3193167946, 3074713722),
			size:   Space{808226981590 << 12, 3193167946}, free: Space{291055212694 << 12, 3074713722},
		},
		{
			name: "virtiofs",
			source: "published: the block sizes and the total in github.com/uutils/coreutils/pull/14192. The other counts are " +
				`from notes on GitHub with the same three numbers, for a Docker Desktop share ("Total: 719644693"; repository unknown)`,
			answer: statfs(unix.FUSE_SUPER_MAGIC, 1048576, 4096, 120699413, 17853042, 719644693, 714121680),
			size:   Space{494384795648, 719644693}, free: Space{71412168 << 10, 714121680},
		},
		{
			name: "s3fs", source: "measured: s3fs 1.90 with a mock of S3; df shows 16 EiB",
			answer: statfs(unix.FUSE_SUPER_MAGIC, 16777216, 16777216, 1099511627775, 1099511627775, 0, 0),
			size:   Space{unlimited, unlimited}, free: Space{unlimited, unlimited},
		},
	} {
		d := diskOf(c.answer)
		if d.Size != c.size || d.Free != c.free {
			t.Errorf("%s (%s): %+v of %+v free, want %+v of %+v", c.name, c.source, d.Free, d.Size, c.free, c.size)
		}
		refused := d.Check(Space{Bytes: 1 << 20, Files: 1}) != nil
		if d.IsLow() != c.full || d.IsFull() != c.full || refused != c.full {
			t.Errorf("%s: low %v, full %v, refuses a file %v; want %v", c.name, d.IsLow(), d.IsFull(), refused, c.full)
		}
	}
}

func FuzzSpaceIsInRange(f *testing.F) {
	f.Add(int64(1<<20), uint64(1<<43), uint64(1<<43), uint64(0), uint64(0))         // 8 EiB
	f.Add(int64(512), uint64(2150877504), uint64(3188266576), uint64(9), uint64(1)) // more free than there is
	f.Add(int64(0), uint64(1), uint64(1), uint64(math.MaxUint64), uint64(math.MaxUint64))
	f.Fuzz(func(t *testing.T, unit int64, blocks, bavail, files, ffree uint64) {
		d := diskOf(statfs(unix.NFS_SUPER_MAGIC, unit, unit, blocks, bavail, files, ffree))
		if !d.Free.Covers(Space{}) || !d.Size.Covers(d.Free) || !(Space{unlimited, unlimited}).Covers(d.Size) {
			t.Errorf("%+v of %+v free", d.Free, d.Size)
		}
	})
}
