package cp

import (
	"os"
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/filecopy"
	"rcd/model"
	"rcd/wire"
)

func TestStoredNamesStartAtTheTopOfTheDirectory(t *testing.T) {
	for _, c := range []struct {
		cwd, from, want string
		inside          bool
	}{
		{"", "out/", "out/", true},
		{"", "", "", true},
		{"src", "out", "src/out", true},
		{"src", "", "src/", true},
		{"src", "../out", "src/../out", true},
		{"src", "/data/j-1/out", "out", true},
		{"/data/j-1/src", "out", "src/out", true},
		{model.ImageDirPrefix + "/app", "out", "out", true},
		{"", "../j-2/out", "../j-2/out", false},
		{"", "/data/j-12/out", "/data/j-12/out", false},
		{"", "~/out", "/~/out", false},
		{"/scratch", "out", "/scratch/out", false},
	} {
		names, inside := storedNames(&wire.Job{Cwd: c.cwd, Directory: "/data/j-1"}, client.CopyOptions{From: c.from})
		if names[0] != c.want || inside != c.inside {
			t.Errorf("%q from %q is %q, inside %v; want %q, %v", c.from, c.cwd, names[0], inside, c.want, c.inside)
		}
	}
}

func TestTheNameOfAHostStandsForItsFirstDevice(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("box:here", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	devices := func() ([]wire.DeviceView, error) {
		return []wire.DeviceView{{Device: wire.Device{ID: "box:gpu0", Host: "box"}}, {Device: wire.Device{ID: "box:gpu1", Host: "box"}}}, nil
	}
	for typed, want := range map[string]string{
		"x box:data/":        "x box:gpu0:data/",
		"x box:":             "x box:gpu0:",
		"box:/a:b j-1:c out": "box:gpu0:/a:b j-1:c out",
		"box:here box:b":     "box:here box:gpu0:b",
		"box:a box:b":        "box:gpu0:a box:gpu0:b",
		"j-1:a box:b":        "j-1:a box:gpu0:b",
		"j-1:a other:b":      "",
		"x box:gpu1":         "",
		"x box:gpu1:data":    "",
		"x other:data":       "",
		"x ./box:data":       "",
	} {
		if want == "" {
			want = typed
		}
		if got, err := NameDevices(strings.Fields(typed), devices); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v; want %s", typed, got, err, want)
		}
	}
}

func TestMembersWithTheSameMessageShareALine(t *testing.T) {
	var lines describe.MemberLines
	for i, line := range []string{"away", "typo", "away", "away", "away", "away"} {
		lines.Add(model.JobID(uint64(i+1)), line)
	}
	got := lines.Lines()
	if want := []string{"j-1, j-3, j-4 and 2 others: away", "j-2: typo"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnIncompleteCopyOfAnArrayCountsNoJobsAsFiles(t *testing.T) {
	for source, want := range map[string]string{"a-1:out": "some jobs of array a-1", "j-1:out": "2 files or directories", "a-1": "2 files or directories"} {
		if _, err := CheckCopy(filecopy.Result{Unread: 2}, []string{source, "."}, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}
}
