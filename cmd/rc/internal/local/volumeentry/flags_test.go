package volumeentry

import "testing"

func TestAWindowsMountPointLeadsBackToItsDrive(t *testing.T) {
	for mountPoint, want := range map[string]string{"/Users/ann/data": "C:", "/users/Ann/data": "C:", "/Users/anna": "D:", "/sets": "D:"} {
		if got := driveOf(mountPoint, `D:\work\yolo`, `C:\Users\ann`); got != want {
			t.Errorf("%s is on %q, want %q", mountPoint, got, want)
		}
	}
	if got := driveOf("/home/ann/data", "/home/ann/yolo", "/home/ann"); got != "" {
		t.Errorf("a Unix path has the drive %q", got)
	}
}
